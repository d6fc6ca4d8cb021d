//! The output types of the business's commands.

use wmall_chain_runtime::{currencies, equity, gov, growth, mall, market, members};
use wmall_runtime::config::Setting;

use crate::areas::output_schemas::OutputSchemas;
use crate::cmd;
use crate::cmd::chain::council;
use crate::cmd::loyalty::{customers, exchange, program, statement, till};

pub(super) fn add_loyalty_outputs(all: &mut OutputSchemas) {
    all.add::<Vec<members::Member>>(&["member ls"]);
    all.add::<cmd::loyalty::member::ShownMember>(&["member show"]);
    all.add::<Vec<members::Staff>>(&["member staff ls"]);
    all.add::<Vec<program::MerchantPoints>>(&["points ls"]);
    all.add::<program::MerchantPoints>(&["points show"]);
    all.add::<customers::PointsBalance>(&["points balance"]);
    all.add::<till::Imported>(&["points import"]);
    all.add::<cmd::loyalty::connector::OpeningBalances>(&["points connector opening"]);
    all.add::<wmall_till::Comparison>(&["points connector compare"]);
    all.add::<cmd::loyalty::backing::ShownBacking>(&["reserve show"]);
    all.add::<Vec<cmd::loyalty::backing::ShownWithdrawal>>(&["reserve withdrawals"]);
    all.add::<currencies::Overview>(&["currency show"]);
    all.add::<exchange::Quote>(&["exchange quote"]);
    all.add::<Vec<statement::ShownSettlement>>(&["settlement ls", "settlement disputes"]);
    all.add::<statement::ShownSettlement>(&["settlement show", "settlement verify"]);
}

pub(super) fn add_extension_outputs(all: &mut OutputSchemas) {
    use crate::cmd::extensions::{contract, evm_options, evm_status, scenario};
    use wmall_chain_runtime::contracts;
    all.add::<Vec<contracts::Contract>>(&["contract ls"]);
    all.add::<contract::ShownContract>(&["contract show"]);
    all.add::<Vec<contracts::Slot>>(&["contract state"]);
    all.add::<contracts::Trial>(&["contract query"]);
    all.add::<Vec<scenario::TestedCall>>(&["contract test"]);
    all.add::<evm_status::EvmStatus>(&["evm status"]);
    all.add::<evm_status::Crossing>(&["evm show", "evm return", "evm deposit"]);
    all.add::<wmall_evm::OwnerCall>(&[
        "evm owner configure",
        "evm owner pay",
        "evm owner sweep",
        "evm owner transfer",
        "evm owner accept",
    ]);
    all.add::<wmall_evm::Relayed>(&["evm relay"]);
    all.add::<evm_options::EvmIdentity>(&[
        "evm key new",
        "evm key import",
        "evm key show",
        "evm signer init",
        "evm gateway init",
    ]);
    all.add::<wmall_chain_runtime::evm::Vault>(&["evm vault"]);
    all.add::<Vec<Setting>>(&["evm signer show-config", "evm gateway show-config"]);
}

pub(super) fn add_privacy_outputs(all: &mut OutputSchemas) {
    use crate::cmd::privacy::{bridge, channel, credential, hidden, private};
    all.add::<Vec<channel::Channel>>(&["channel ls"]);
    all.add::<bridge::Bridges>(&["bridge ls"]);
    all.add::<bridge::Relay>(&["bridge relay"]);
    all.add::<private::StoredRecord>(&["private put"]);
    all.add::<Vec<wmall_chain_runtime::private::PrivateRecord>>(&["private ls"]);
    all.add::<wmall_chain_runtime::private::PrivateRecord>(&["private verify"]);
    all.add::<credential::ShownPurpose>(&["credential show"]);
    all.add::<council::Decision>(&["hidden enable"]);
    all.add::<hidden::HiddenBalance>(&["hidden balance"]);
    all.add::<hidden::HiddenPaymentAudit>(&["hidden audit"]);
}

pub(super) fn add_equity_and_mall_outputs(all: &mut OutputSchemas) {
    use crate::cmd::equity::{proposals, shares, storage};
    all.add::<shares::ShownEquity>(&["equity show"]);
    all.add::<shares::Claimable>(&["equity earnings"]);
    all.add::<Vec<market::Order>>(&["market orders"]);
    all.add::<market::Book>(&["market book"]);
    all.add::<[market::TreasuryQuote; 2]>(&["market treasury"]);
    all.add::<cmd::mall::shop::ShownShop>(&["mall shop"]);
    all.add::<cmd::mall::catalogue::ImportedCatalogue>(&["mall import"]);
    all.add::<Vec<mall::Offer>>(&["mall ls", "mall search", "data together"]);
    all.add::<cmd::mall::catalogue::ShownProduct>(&["mall product"]);
    all.add::<wmall_till::SalesReport>(&["mall sales"]);
    all.add::<Vec<mall::Report>>(&["mall report ls"]);
    all.add::<Vec<mall::Group>>(&["mall report show"]);
    all.add::<cmd::mall::order::ShownOrder>(&["order show"]);
    all.add::<Vec<mall::Order>>(&["order ls"]);
    all.add::<cmd::mall::order::DeliveryAddress>(&["order address"]);
    all.add::<Vec<mall::Auction>>(&["ads show", "ads ls"]);
    all.add::<cmd::mall::policy::ShownPolicy>(&["mall policy show"]);
    all.add::<Vec<mall::IssuedCoupon>>(&["mall coupon ls"]);
    all.add::<Vec<mall::LocalStock>>(&["mall inventory ls"]);
    all.add::<Vec<mall::StockRecord>>(&["mall inventory records"]);
    all.add::<Vec<mall::ShopCustomer>>(&["mall customer ls"]);
    all.add::<mall::CreditRating>(&["mall rating"]);
    all.add::<Vec<mall::OrderNotice>>(&["order notices"]);
    all.add::<growth::GrowthOverview>(&["growth show"]);
    all.add::<growth::Contributor>(&["growth account"]);
    all.add::<cmd::equity::growth::Invitation>(&["growth invite"]);
    all.add::<cmd::mall::message::SentMessage>(&["message send"]);
    all.add::<Vec<wmall_mail::Letter>>(&["message ls"]);
    all.add::<wmall_mail::Contacts>(&["message contacts"]);
    all.add::<Vec<wmall_ledger::AccountId>>(&["message followers"]);
    all.add::<wmall_data::Exported>(&["data export"]);
    all.add::<Vec<wmall_data::SegmentTotal>>(&["data segments"]);
    all.add::<Vec<wmall_data::CustomerScore>>(&["data customers"]);
    all.add::<Vec<wmall_data::Cohort>>(&["data cohorts"]);
    all.add::<wmall_data::Funnel>(&["data funnel"]);
    all.add::<wmall_data::RedemptionForecast>(&["data forecast"]);
    all.add::<Vec<wmall_data::Alert>>(&["data alerts"]);
    all.add::<Vec<mall::DataProvider>>(&["data report providers"]);
    all.add::<Vec<mall::ProviderReport>>(&["data report ls"]);
    all.add::<Vec<mall::ReportRow>>(&["data report show"]);
    all.add::<gov::Association>(&["gov show"]);
    all.add::<gov::Franchise>(&["gov classes"]);
    all.add::<Option<equity::CommitteeTerm>>(&["equity term"]);
    all.add::<gov::VotingPower>(&["gov power"]);
    all.add::<Vec<gov::Proposal>>(&["gov proposals"]);
    all.add::<proposals::ShownProposal>(&["gov proposals"]);
    all.add::<Vec<storage::NodePeriod>>(&["node rewards"]);
}
