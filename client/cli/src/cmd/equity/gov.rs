//! `wmall gov`: locked WMALL, candidates, elections and proposals.

use wmall_chain_runtime::gov::{Act, Association, Contender, MemberClass, Node};
use wmall_ledger::{decode, encode, show_key};
use wmall_proto::Address;

use super::classes::{self, ClassTermsArgs, parse_class};
use super::proposals::{self, ProposalMotionArgs};
use super::units::{format_wmall, parse_wmall};
use crate::cmd::chain::draft::check_safe_to_overwrite;
use crate::cmd::chain::prelude::*;
use crate::cmd::loyalty::merchant::MerchantArg;

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum VoteChoice {
    Yes,
    No,
}

#[derive(Debug, Subcommand)]
pub(crate) enum GovCommand {
    /// Show the seats, the candidates and the election, as one validator reports them.
    #[command(after_help = "wmall gov show")]
    Show,
    /// As a member or a certified consumer, lock or unlock WMALL. Unlocked WMALL returns after some weeks.
    #[command(after_help = "wmall gov lock --total 250000 --key shop.key")]
    Lock {
        /// The WMALL that is locked from now on, in total. 0 unlocks all.
        #[arg(long, value_name = "AMOUNT", value_parser = parse_wmall)]
        total: u64,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// Show a voter's locked WMALL and voting weight, as one validator reports them.
    #[command(after_help = "wmall gov power shop.key")]
    Power {
        /// Address or key file of the voter, or the symbol of its points.
        member: MerchantArg,
    },
    /// With a node's key, state that the node runs for a member.
    #[command(
        after_help = "wmall gov ready --key validator.key --member $ACCOUNT --address v5.example.net:7500 --out node.bin"
    )]
    Ready {
        #[command(flatten)]
        sign: SignArgs,
        /// Address of the member's account.
        #[arg(long, value_name = "ACCOUNT")]
        member: Recipient,
        /// Address at which the validators reach the node.
        #[arg(long, value_name = "HOST:PORT")]
        address: Address,
        /// File to write the statement to.
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
    },
    /// As a member, stand for election with a node, and lock the stake.
    #[command(after_help = "wmall gov stand node.bin --key shop.key")]
    Stand {
        /// The node's statement, from `gov ready`.
        file: PathBuf,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// As a merchant, have the validators accept your node as a follower.
    #[command(after_help = "wmall gov follow node.bin --key shop.key")]
    Follow {
        /// The node's statement, from `gov ready`.
        file: PathBuf,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// As a candidate, withdraw and give up your seat.
    #[command(after_help = "wmall gov retire --key shop.key")]
    Retire {
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// Approve up to 21 candidates in the open election. This replaces your earlier ballot.
    #[command(after_help = "wmall gov elect TEA NOODLE $ACCOUNT --key shop.key")]
    Elect {
        /// Address of each candidate, or the symbol of its points.
        #[arg(required = true)]
        candidates: Vec<MerchantArg>,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// Open a vote on decisions or on a text, and pay the deposit.
    #[command(after_help = "wmall gov propose decision.bin --title Admission --key shop.key")]
    Propose {
        #[command(flatten)]
        motion: ProposalMotionArgs,
        /// Id of an approved voting script that picks one of the options.
        #[arg(long, value_name = "CONTRACT", requires = "option")]
        script: Option<u32>,
        /// An option for the script; give 2 to 9. The proposal passes if the first one wins.
        #[arg(long, value_name = "TEXT", requires = "script")]
        option: Vec<String>,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// List the proposals as one validator reports them, or show one, verified by a proof.
    #[command(after_help = "wmall gov proposals 3")]
    Proposals {
        /// Id of the proposal to show.
        id: Option<u64>,
    },
    /// Vote on a proposal. This replaces your earlier vote.
    #[command(after_help = "wmall gov vote 3 yes --key shop.key")]
    Vote {
        /// Id of the proposal.
        proposal: u64,
        /// Whether you approve.
        choice: VoteChoice,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// Vote on a proposal that has a script. This replaces your earlier ballot.
    #[command(after_help = "wmall gov ballot 3 2,1 --key shop.key")]
    Ballot {
        /// Id of the proposal.
        proposal: u64,
        /// The ballot, in the script's notation. For ranked choice, list the options' numbers, the best first.
        ballot: String,
        #[command(flatten)]
        execute: ExecuteArgs,
    },
    /// Draft a decision that puts a member into a controlling group, which votes as one.
    #[command(after_help = "wmall gov group TEA Teahouses --out decision.bin")]
    Group {
        /// Address of the member, or the symbol of its points.
        member: MerchantArg,
        /// Name of the group. Omit it to take the member out of its group.
        group: Option<String>,
        #[command(flatten)]
        out: DecisionFileArgs,
    },
    /// Draft a decision that lets consumers vote with certificates from an issuer.
    #[command(after_help = "wmall gov consumers $ACCOUNT --out decision.bin")]
    Consumers {
        /// Address of an issuer of credentials with the attribute `person`.
        #[arg(required_unless_present = "off")]
        issuer: Option<AccountId>,
        /// End the consumers' vote.
        #[arg(long, conflicts_with = "issuer")]
        off: bool,
        #[command(flatten)]
        out: DecisionFileArgs,
    },
    /// Draft a decision that removes the ballots of consumers without a valid certificate from all open votes.
    ///
    /// Use it after a theft of the issuer's key, once the issuer has certified its real voters with a new key.
    #[command(after_help = "wmall gov recount --out decision.bin")]
    Recount {
        #[command(flatten)]
        out: DecisionFileArgs,
    },
    /// Draft a decision that assigns a member to a class.
    #[command(after_help = "wmall gov class $ACCOUNT academic --out decision.bin")]
    Class {
        /// Address of the member, or the symbol of its points.
        member: MerchantArg,
        /// enterprise, non-profit, academic, partner, regulator or consumer-representative.
        #[arg(value_parser = parse_class)]
        class: MemberClass,
        #[command(flatten)]
        out: DecisionFileArgs,
    },
    /// Draft a decision that sets the reserved seats and the stake of a class.
    #[command(after_help = "wmall gov class-terms academic --seats 1 --stake 0 --out decision.bin")]
    ClassTerms(ClassTermsArgs),
    /// Show the classes' terms and who certifies consumers, as one validator reports them.
    #[command(after_help = "wmall gov classes")]
    Classes,
    /// Draft the council decision that hands its powers to the association. This cannot be undone.
    #[command(after_help = "wmall gov hand-over --out decision.bin")]
    HandOver {
        #[command(flatten)]
        out: DecisionFileArgs,
    },
    /// Draft a measure that cancels a passed proposal. It applies as soon as two thirds of the seats agree.
    #[command(after_help = "wmall gov cancel 7 --out measure")]
    Cancel {
        /// Number of the proposal.
        proposal: u64,
        #[command(flatten)]
        out: DecisionFileArgs,
    },
}

fn describe_association(association: &Association) -> String {
    let since = association.since_ms.map_or("the council".into(), |ms| {
        format!("the association, since {}", format_timestamp(ms))
    });
    let election = association.election.iter().flat_map(|election| {
        let state = if election.until_ms > wmall_runtime::clock::now_ms() {
            "is open until"
        } else {
            "ended at"
        };
        [
            (
                "election",
                format!(
                    "number {} {state} {}",
                    election.number,
                    format_timestamp(election.until_ms)
                ),
            ),
            ("next", format_timestamp(election.next_ms)),
        ]
    });

    let row = |Contender {
                   key,
                   candidate,
                   has_seat,
                   is_running,
                   is_offender,
                   votes,
                   rank,
               }: &Contender| {
        let state = match (is_offender, is_running) {
            (true, _) => "equivocated",
            _ if candidate
                .as_ref()
                .is_some_and(|candidate| candidate.is_retiring) =>
            {
                "retiring"
            }
            (_, Some(true)) => "running",
            (_, Some(false)) => "missing",
            (_, None) => "not seen yet",
        };
        vec![
            candidate
                .as_ref()
                .map_or("not a candidate".into(), |candidate| {
                    candidate.member.address()
                }),
            if *has_seat { "yes" } else { "no" }.into(),
            state.into(),
            votes.to_string(),
            rank.map(|rank| rank.to_string()).unwrap_or_default(),
            show_key(key),
        ]
    };

    format!(
        "{}\n{}",
        format_fields(
            [
                ("decides", since),
                ("weight", association.total_weight.to_string())
            ]
            .into_iter()
            .chain(election)
        ),
        format_table(
            &["member", "seat", "state", "votes", "rank", "node"],
            association.contenders.iter().map(row)
        )
    )
}

fn read_node_readiness_statement(file: &Path) -> Outcome<Node> {
    decode(&read(file)?).map_err(|_| {
        Failure::usage(format!("{} is not a node's statement", file.display()))
            .hint("create it with `wmall gov ready`")
    })
}

async fn show_voting_power(
    context: &Context,
    chain: &ChainClient,
    member: &MerchantArg,
) -> Outcome {
    context.format.print(
        &chain
            .voting_power(&member.resolve_account(chain).await?)
            .await?,
        |power| {
            let lock = &power.lock;
            let unlocking = format!(
                "{} WMALL, until {}",
                format_wmall(lock.unlocking),
                format_timestamp(lock.unlock_ms)
            );
            let more = [
                (lock.unlocking > 0).then_some(("unlocking", unlocking)),
                (!lock.group.is_empty()).then(|| ("group", lock.group.clone())),
            ];
            let head = [
                ("weight", power.weight.to_string()),
                ("locked", format!("{} WMALL", format_wmall(lock.locked))),
            ];
            format_fields(head.into_iter().chain(more.into_iter().flatten()))
        },
    )
}

pub(crate) async fn run(context: &Context, chain: &ChainClient, command: GovCommand) -> Outcome {
    let (act, args) = match command {
        GovCommand::Show => {
            return context
                .format
                .print(&chain.association().await?, describe_association);
        }
        GovCommand::Power { member } => return show_voting_power(context, chain, &member).await,
        GovCommand::Proposals { id: None } => {
            return proposals::list_proposals(context, chain).await;
        }
        GovCommand::Proposals { id: Some(id) } => {
            return proposals::show_proposal(context, chain, id).await;
        }
        GovCommand::Cancel { proposal, out } => {
            return draft_and_save_decision(context, chain, Act::Cancel { proposal }.body(), &out)
                .await;
        }
        GovCommand::HandOver { out } => {
            return draft_and_save_decision(context, chain, Act::HandOver.body(), &out).await;
        }
        GovCommand::Group { member, group, out } => {
            let act = Act::SetGroup {
                member: member.resolve_account(chain).await?,
                group: group.unwrap_or_default().trim().into(),
            };
            return draft_and_save_decision(context, chain, act.body(), &out).await;
        }
        GovCommand::Consumers { issuer, out, .. } => {
            let act = Act::SetVoterIssuer { issuer };
            return draft_and_save_decision(context, chain, act.body(), &out).await;
        }
        GovCommand::Recount { out } => {
            return draft_and_save_decision(context, chain, Act::Recount.body(), &out).await;
        }
        GovCommand::Class { member, class, out } => {
            let member = member.resolve_account(chain).await?;
            let act = Act::SetClass { member, class };
            return draft_and_save_decision(context, chain, act.body(), &out).await;
        }
        GovCommand::ClassTerms(args) => {
            return classes::draft_class_terms(context, chain, args).await;
        }
        GovCommand::Classes => return classes::show_classes(context, chain).await,
        GovCommand::Ready {
            sign,
            member,
            address,
            out,
        } => {
            let key = crate::cmd::chain::protected_key::open_signing_key(&sign.key)?;
            let member = member.checked_account_id(chain).await?;
            if key.account() == member {
                return Err(Failure::usage("this is the member's key, not a node's")
                    .hint("use the node's validator.key"));
            }

            let node = key.with_signer(|signer| {
                Node::sign(
                    &chain.genesis().id(),
                    &member,
                    address.to_string(),
                    (key.public(), signer),
                )
            })?;
            check_safe_to_overwrite::<Node>(&out)?;
            replace_file_atomically(&out, &encode(&node))?;

            context.print_notice(format!(
                "created {}; the member sends it with `gov stand` or `gov follow`",
                out.display()
            ));
            return Ok(());
        }
        GovCommand::Lock { total, execute } => (Act::Lock { units: total }, execute),
        GovCommand::Stand { file, execute } => {
            (Act::Stand(read_node_readiness_statement(&file)?), execute)
        }
        GovCommand::Follow { file, execute } => {
            (Act::Follow(read_node_readiness_statement(&file)?), execute)
        }
        GovCommand::Retire { execute } => (Act::Retire, execute),
        GovCommand::Elect {
            candidates,
            execute,
        } => {
            let accounts = candidates
                .iter()
                .map(|candidate| candidate.resolve_account(chain));
            (
                Act::Elect {
                    candidates: futures_util::future::try_join_all(accounts).await?,
                },
                execute,
            )
        }
        GovCommand::Propose {
            motion,
            script: Some(script),
            option,
            execute,
        } => (
            Act::ProposePoll {
                motion: motion.build_motion(chain).await?,
                script,
                options: option,
            },
            execute,
        ),
        GovCommand::Ballot {
            proposal,
            ballot,
            execute,
        } => (
            Act::Cast {
                proposal,
                ballot: ballot.trim().into(),
            },
            execute,
        ),
        GovCommand::Propose {
            motion, execute, ..
        } => (Act::Propose(motion.build_motion(chain).await?), execute),
        GovCommand::Vote {
            proposal,
            choice,
            execute,
        } => (
            Act::Vote {
                proposal,
                approves: choice == VoteChoice::Yes,
            },
            execute,
        ),
    };

    sign_and_send_transaction(context, chain, act.body(), &args).await
}
