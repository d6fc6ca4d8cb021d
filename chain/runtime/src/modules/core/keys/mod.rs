//! The keys module: replaces an account's signing keys.

mod action;

pub use self::action::SetKeys;
use crate::modules::prelude::*;

pub(crate) struct KeysModule;

impl Module for KeysModule {
    const NUMBER: u16 = KEYS_MODULE;
    const NAME: &'static str = "keys";
    const SINCE: u16 = 1;

    type Act = SetKeys;
    type Due = NoScheduledAction;
    type Event = ();
    type Query = NoQuery;
    type Positions = NoPositions;
    type Section = NoSection;

    fn run(SetKeys { keys, threshold }: SetKeys, context: &mut Context<'_, '_>) -> Outcome {
        let account = context.sender;
        crate::equity::check_may_change_keys(context, &account)?;

        let retires_a_key = context.is_rule_active(Rule::KeyReplacement)
            && context
                .account(&account)
                .is_some_and(|before| before.keys().0.iter().any(|key| !keys.contains(key)));
        context
            .set_keys(keys, threshold)
            .map_err(|_| Code::BadKeys)?;

        if retires_a_key {
            let notice = KeyReplaced {
                account,
                reader_key: None,
                address_key: None,
            };
            call_module(context, RECOVERY_MODULE, &notice)
                .and_then(|()| notice.notify_modules(context))
        } else {
            Ok(())
        }
    }
}

/// A request that tells modules to stop encrypting to an account's retired key.
#[derive(Encode, Decode)]
pub(crate) struct KeyReplaced {
    pub(crate) account: AccountId,
    /// The keys to encrypt to instead, if they are known.
    pub(crate) reader_key: Option<[u8; 32]>,
    pub(crate) address_key: Option<[u8; 32]>,
}

impl KeyReplaced {
    /// Sends the notice to the `private`, `mall` and `credentials` modules.
    pub(crate) fn notify_modules(&self, context: &mut Context<'_, '_>) -> Outcome {
        [PRIVATE_MODULE, MALL_MODULE, CREDENTIALS_MODULE]
            .into_iter()
            .try_for_each(|module| call_module(context, module, self))
    }

    /// Decodes a notice, which only the `keys` and `recovery` modules may send.
    pub(crate) fn from_request(caller: u16, request: &[u8]) -> Outcome<Self> {
        if [KEYS_MODULE, RECOVERY_MODULE].contains(&caller) {
            decode_payload(request)
        } else {
            Err(Fault::Forbidden.into())
        }
    }
}
