//! A logged-in session with a PKCS#11 token, which generates Ed25519 keys and signs with them.

use std::sync::{Mutex, PoisonError};

use cryptoki::error::{Error, RvError};
use cryptoki::mechanism::Mechanism;
use cryptoki::mechanism::eddsa::{EddsaParams, EddsaSignatureScheme};
use cryptoki::object::{Attribute, AttributeType, ObjectClass, ObjectHandle};
use cryptoki::session::{Session, UserType};
use cryptoki::slot::{Slot, TokenInfo};
use cryptoki::types::AuthPin;
use wmall_rbft::{PublicKey, Signature};

use crate::error::KeyError;
use crate::library::Library;
use crate::token_file::TokenLocation;

/// The two ways to name the curve, in DER. NetHSM accepts only the object identifier 1.3.101.112, and YubiHSM only the name.
const CURVE_IDENTIFIER: &[u8] = b"\x06\x03\x2b\x65\x70";
const CURVE_NAME: &[u8] = b"\x13\x0cedwards25519";

pub(crate) struct TokenSession {
    // The session must be closed before the library is finalised.
    session: Session,
    _library: Library,
    /// The token, with its real label and serial number.
    pub(crate) location: TokenLocation,
}

/// Names the function and its result code. The library's own message runs to several paragraphs.
fn token_error(error: Error) -> KeyError {
    match error {
        Error::Pkcs11(code, function) => {
            KeyError::Token(format!("{function:?} fails with {code:?}"))
        }
        other => KeyError::Token(other.to_string()),
    }
}

fn log_in(session: &Session, pin: &str) -> Result<(), KeyError> {
    match session.login(UserType::User, Some(&AuthPin::new(pin.into()))) {
        // Another key of this process is in the same token.
        Ok(()) | Err(Error::Pkcs11(RvError::UserAlreadyLoggedIn, _)) => Ok(()),
        // YubiHSM reports a PIN of the wrong length as a bad argument.
        Err(Error::Pkcs11(
            RvError::PinIncorrect
            | RvError::PinInvalid
            | RvError::PinLenRange
            | RvError::PinExpired
            | RvError::PinLocked
            | RvError::ArgumentsBad,
            _,
        )) => Err(KeyError::PinRejected),
        // NetHSM reports both a wrong password and an outage in this way.
        Err(Error::Pkcs11(RvError::UserTypeInvalid, _)) => Err(KeyError::LoginFailed),
        Err(error) => Err(token_error(error)),
    }
}

/// Returns the Ed25519 public key of an object, and its `CKA_ID`.
fn public_key_and_id(session: &Session, object: ObjectHandle) -> Option<(PublicKey, Vec<u8>)> {
    let attributes = session.get_attributes(object, &[AttributeType::EcPoint, AttributeType::Id]);
    match &attributes.ok()?[..] {
        // Some tokens wrap the point in a DER octet string, and others do not.
        [Attribute::EcPoint(point), Attribute::Id(id)] => Some((*point.last_chunk()?, id.clone())),
        _ => None,
    }
}

fn find_id(session: &Session, key: PublicKey) -> Option<Vec<u8>> {
    let objects = session
        .find_objects(&[Attribute::Class(ObjectClass::PUBLIC_KEY)])
        .ok()?;
    let mut keys = objects
        .into_iter()
        .filter_map(|object| public_key_and_id(session, object));
    keys.find(|(public, _)| *public == key).map(|(_, id)| id)
}

/// Chooses among the tokens with a label without logging in, because the PIN of one is a failed attempt for another.
fn choose_token(
    library: &Library,
    wanted: &TokenLocation,
    key: Option<PublicKey>,
) -> Result<(Slot, TokenInfo), KeyError> {
    let functions = &library.functions;
    let slots = functions.get_slots_with_token().map_err(token_error)?;
    let tokens = slots
        .into_iter()
        .filter_map(|slot| Some((slot, functions.get_token_info(slot).ok()?)));
    let named = tokens
        .filter(|(_, token)| [token.label(), token.serial_number()].contains(&&*wanted.label));
    let mut named = Vec::from_iter(named);

    // A key that was restored from a backup is in a token with another serial number.
    let shows_key = |slot: Slot| {
        let session = functions.open_ro_session(slot).ok();
        session
            .zip(key)
            .is_some_and(|(session, key)| find_id(&session, key).is_some())
    };
    let has_serial = |token: &TokenInfo| wanted.serial.as_deref() == Some(token.serial_number());
    named.sort_by_cached_key(|(slot, token)| (!shows_key(*slot), !has_serial(token)));

    let label = &wanted.label;
    let serials = Vec::from_iter(named.iter().map(|(_, token)| token.serial_number())).join(", ");
    let why = match (named.first(), &wanted.serial) {
        (None, _) => format!("no token has the label {label:?}"),
        (Some((slot, token)), Some(serial)) if !has_serial(token) && !shows_key(*slot) => format!(
            "the token {serial} is absent; if the key was restored to {serials}, change `serial` in the key's file"
        ),
        (Some(_), None) if key.is_none() && named.len() > 1 => {
            format!(
                "several tokens have the label {label:?}; name one by its serial number: {serials}"
            )
        }
        (Some(_), _) => return Ok(named.swap_remove(0)),
    };
    Err(KeyError::Token(why))
}

/// Logs in, unless the token has already rejected this PIN. A command may open its key several times.
fn log_in_unless_rejected(session: &Session, token: &TokenInfo, pin: &str) -> Result<(), KeyError> {
    static REJECTED: Mutex<Vec<[String; 3]>> = Mutex::new(Vec::new());
    let rejected = || REJECTED.lock().unwrap_or_else(PoisonError::into_inner);
    let attempt = [token.label(), token.serial_number(), pin].map(String::from);
    if rejected().contains(&attempt) {
        return Err(KeyError::PinRejected);
    }

    let outcome = log_in(session, pin);
    if matches!(outcome, Err(KeyError::PinRejected)) {
        rejected().push(attempt);
    }
    outcome
}

impl TokenSession {
    /// Opens the token that has `key`, or one in which to generate a key.
    pub(crate) fn open(
        wanted: &TokenLocation,
        key: Option<PublicKey>,
        pin: &str,
    ) -> Result<Self, KeyError> {
        let library = Library::open(&wanted.module).map_err(token_error)?;
        let (slot, token) = choose_token(&library, wanted, key)?;
        if token.user_pin_final_try() || token.user_pin_locked() {
            return Err(KeyError::NoSpareAttempt);
        }

        let session = match key {
            None => library.functions.open_rw_session(slot),
            Some(_) => library.functions.open_ro_session(slot),
        };
        let session = session.map_err(token_error)?;
        log_in_unless_rejected(&session, &token, pin)?;

        Ok(Self {
            session,
            _library: library,
            location: TokenLocation {
                module: wanted.module.clone(),
                label: token.label().into(),
                // A NetHSM tells its serial number only to an administrator.
                serial: Some(token.serial_number().into()).filter(|serial| serial != "unknown"),
            },
        })
    }

    /// Generates a key that cannot leave the token, and returns its public key and its `CKA_ID`.
    pub(crate) fn generate(&self) -> Result<(PublicKey, Vec<u8>), KeyError> {
        let generated = match self.generate_on_curve(CURVE_IDENTIFIER) {
            Err(Error::Pkcs11(
                RvError::CurveNotSupported
                | RvError::DomainParamsInvalid
                | RvError::AttributeValueInvalid,
                _,
            )) => self.generate_on_curve(CURVE_NAME),
            generated => generated,
        };

        public_key_and_id(&self.session, generated.map_err(token_error)?)
            .ok_or_else(|| KeyError::Token("the new key has no public key".into()))
    }

    /// Returns the `CKA_ID` of a key that the token already has.
    pub(crate) fn id_of(&self, key: PublicKey) -> Result<Vec<u8>, KeyError> {
        find_id(&self.session, key)
            .ok_or_else(|| KeyError::Token("it does not have this key".into()))
    }

    fn generate_on_curve(&self, curve: &[u8]) -> Result<ObjectHandle, Error> {
        let id = wmall_base::random::bytes::<32>();
        let common = [
            Attribute::Token(true),
            Attribute::Id(id.into()),
            Attribute::Label(b"wmall".into()),
        ];
        let public = [Attribute::Verify(true), Attribute::EcParams(curve.into())];
        let private = [
            Attribute::Sign(true),
            Attribute::Private(true),
            Attribute::Sensitive(true),
            Attribute::Extractable(false),
        ];

        let (public, _) = self.session.generate_key_pair(
            &Mechanism::EccEdwardsKeyPairGen,
            &[&common[..], &public].concat(),
            &[&common[..], &private].concat(),
        )?;
        Ok(public)
    }

    pub(crate) fn find_private_key(&self, id: &[u8]) -> Result<ObjectHandle, KeyError> {
        let template = [
            Attribute::Class(ObjectClass::PRIVATE_KEY),
            Attribute::Id(id.into()),
        ];
        let found = self.session.find_objects(&template).map_err(token_error)?;
        found
            .first()
            .copied()
            .ok_or_else(|| KeyError::Token("it does not have this key".into()))
    }

    pub(crate) fn sign(&self, key: ObjectHandle, bytes: &[u8]) -> Result<Signature, KeyError> {
        let mechanism = Mechanism::Eddsa(EddsaParams::new(EddsaSignatureScheme::Pure));
        let signature = self
            .session
            .sign(&mechanism, key, bytes)
            .map_err(token_error)?;
        signature
            .try_into()
            .map_err(|_| KeyError::Token("its signature has the wrong length".into()))
    }
}
