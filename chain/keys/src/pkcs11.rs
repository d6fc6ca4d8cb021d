//! A logged-in session with a PKCS#11 token, which generates Ed25519 keys and signs with them.

use cryptoki::context::{CInitializeArgs, CInitializeFlags, Pkcs11};
use cryptoki::error::{Error, RvError};
use cryptoki::mechanism::Mechanism;
use cryptoki::mechanism::eddsa::{EddsaParams, EddsaSignatureScheme};
use cryptoki::object::{Attribute, AttributeType, ObjectClass, ObjectHandle};
use cryptoki::session::{Session, UserType};
use cryptoki::types::AuthPin;
use wmall_rbft::{PublicKey, Signature};

use crate::error::KeyError;
use crate::token_file::TokenLocation;

/// The DER encoding of Ed25519's object identifier, 1.3.101.112 (RFC 8410).
const ED25519_PARAMETERS: [u8; 5] = [0x06, 0x03, 0x2b, 0x65, 0x70];

/// An initialised PKCS#11 library. Dropping it finalises the library, which then looks for its
/// tokens anew.
struct Library(Pkcs11);

impl Drop for Library {
    fn drop(&mut self) {
        let _ = self.0.clone().finalize();
    }
}

pub(crate) struct TokenSession {
    // The session must be closed before the library is finalised.
    session: Session,
    _library: Library,
}

/// Names the function and its result code. The library's own message runs to several paragraphs.
fn token_error(error: Error) -> KeyError {
    match error {
        Error::Pkcs11(
            RvError::PinIncorrect
            | RvError::PinInvalid
            | RvError::PinLenRange
            | RvError::PinExpired
            | RvError::PinLocked,
            _,
        ) => KeyError::PinRejected,
        Error::Pkcs11(code, function) => {
            KeyError::Token(format!("{function:?} fails with {code:?}"))
        }
        other => KeyError::Token(other.to_string()),
    }
}

impl TokenSession {
    pub(crate) fn open(
        token: &TokenLocation,
        pin: &str,
        may_write: bool,
    ) -> Result<Self, KeyError> {
        let library = Pkcs11::new(&token.module).map_err(token_error)?;
        library
            .initialize(CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK))
            .map_err(token_error)?;
        let library = Library(library);

        let has_label = |slot: &_| {
            let info = library.0.get_token_info(*slot);
            info.is_ok_and(|info| info.label() == token.label)
        };
        let slots = library.0.get_slots_with_token().map_err(token_error)?;
        let slot = slots
            .into_iter()
            .find(has_label)
            .ok_or_else(|| KeyError::Token(format!("no token has the label {:?}", token.label)))?;

        let session = match may_write {
            true => library.0.open_rw_session(slot),
            false => library.0.open_ro_session(slot),
        };
        let session = session.map_err(token_error)?;
        session
            .login(UserType::User, Some(&AuthPin::new(pin.into())))
            .map_err(token_error)?;

        Ok(Self {
            session,
            _library: library,
        })
    }

    /// Generates a key that cannot leave the token, and returns its public key.
    pub(crate) fn generate(&self, id: &[u8]) -> Result<PublicKey, KeyError> {
        let common = [
            Attribute::Token(true),
            Attribute::Id(id.into()),
            Attribute::Label(b"wmall".into()),
        ];
        let public = [
            Attribute::Verify(true),
            Attribute::EcParams(ED25519_PARAMETERS.into()),
        ];
        let private = [
            Attribute::Sign(true),
            Attribute::Private(true),
            Attribute::Sensitive(true),
            Attribute::Extractable(false),
        ];

        let (public, _) = self
            .session
            .generate_key_pair(
                &Mechanism::EccEdwardsKeyPairGen,
                &[&common[..], &public].concat(),
                &[&common[..], &private].concat(),
            )
            .map_err(token_error)?;

        // Some tokens wrap the point in a DER octet string, and others do not.
        let found = self
            .session
            .get_attributes(public, &[AttributeType::EcPoint]);
        match &found.map_err(token_error)?[..] {
            [Attribute::EcPoint(point)] => point.last_chunk().copied(),
            _ => None,
        }
        .ok_or_else(|| KeyError::Token("the new key has no public key".into()))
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
