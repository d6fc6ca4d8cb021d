//! `wmall devnet party`: adds a participant to a devnet's chain.

use wmall_devnet::Layout;

use super::account::{AccountArg, account_id_of, parse_account};
use crate::cmd::prelude::*;

#[derive(Debug, Args)]
pub(crate) struct PartyArgs {
    /// Name of the party.
    name: String,
    /// Directory of the devnet.
    #[arg(long)]
    dir: PathBuf,
    /// Address or key file of an existing account. Without it, a key is created.
    #[arg(long, value_parser = parse_account)]
    account: Option<AccountArg>,
    /// Give a staff token, for a merchant's staff, an arbiter or a member of the council.
    #[arg(long)]
    staff: bool,
}

pub(crate) fn add_party(context: &Context, args: PartyArgs) -> Outcome {
    let layout = Layout::new(&args.dir);
    let account = match args.account {
        Some(account) => {
            let account = account_id_of(account)?;
            wmall_devnet::add_party(&layout, &args.name, account, args.staff)?;
            account
        }
        None => wmall_devnet::new_party(&layout, &args.name, args.staff)?.account(),
    };

    let created = if layout.is_production() {
        layout.party(&args.name)
    } else {
        layout.key(&args.name)
    };
    context.print_notice(format!("created {}", created.display()));
    line(&account.address())
}
