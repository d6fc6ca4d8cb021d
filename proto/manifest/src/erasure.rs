//! The erasure code used by [`Stripe`](crate::Stripe): systematic Reed-Solomon over GF(2^8), from the
//! `reed-solomon-erasure` crate (Backblaze's Vandermonde construction).
//!
//! It corrects only erasures. A corrupt shard corrupts everything computed from it, so the caller must first
//! verify each shard against its digest.

use reed_solomon_erasure::{Field, ReedSolomon, galois_8};

use crate::error::StripeError;

/// A systematic erasure code: `data` shards hold the original bytes, and `parity` shards are computed from
/// them.
pub trait ErasureCode: Send + Sync {
    /// Computes the parity shards, overwriting their contents.
    ///
    /// # Errors
    ///
    /// Fails if the shards are empty, differ in length, or are not as many as the code expects.
    fn encode(&self, data: &[&[u8]], parity: &mut [Vec<u8>]) -> Result<(), StripeError>;

    /// Reconstructs the missing data shards in place.
    ///
    /// # Errors
    ///
    /// Fails if too few shards are present, or their number or lengths are wrong.
    fn restore_data(&self, shards: &mut [Option<Vec<u8>>]) -> Result<(), StripeError>;

    /// Reconstructs all missing data and parity shards in place.
    ///
    /// # Errors
    ///
    /// Fails if too few shards are present, or their number or lengths are wrong.
    fn restore_all(&self, shards: &mut [Option<Vec<u8>>]) -> Result<(), StripeError>;
}

/// Returns the store's erasure code, with the fastest arithmetic that this processor supports.
pub(crate) fn fastest_erasure_code(
    data: usize,
    parity: usize,
) -> Result<Box<dyn ErasureCode>, StripeError> {
    if has_simd() {
        reed_solomon_over_field::<galois_8::Field>(data, parity)
    } else {
        reed_solomon_over_field::<PortableField>(data, parity)
    }
}

fn reed_solomon_over_field<F>(
    data: usize,
    parity: usize,
) -> Result<Box<dyn ErasureCode>, StripeError>
where
    F: Field<Elem = u8> + Send + Sync + 'static,
{
    Ok(Box::new(
        ReedSolomon::<F>::new(data, parity).map_err(to_stripe_error)?,
    ))
}

/// Returns true if this processor can run the SIMD routines of `reed-solomon-erasure`, which are
/// written in C. On x86-64 they are compiled for Haswell and crash without AVX2.
fn has_simd() -> bool {
    #[cfg(target_arch = "x86_64")]
    return std::arch::is_x86_feature_detected!("avx2");
    #[cfg(not(target_arch = "x86_64"))]
    true
}

/// GF(2^8) arithmetic for processors that cannot run the SIMD routines of `reed-solomon-erasure`.
/// The default methods of [`Field`] multiply slices by table lookups instead.
#[derive(Debug, Default, PartialEq)]
struct PortableField;

impl Field for PortableField {
    const ORDER: usize = 256;
    type Elem = u8;

    fn add(a: u8, b: u8) -> u8 {
        galois_8::add(a, b)
    }

    fn mul(a: u8, b: u8) -> u8 {
        galois_8::mul(a, b)
    }

    fn div(a: u8, b: u8) -> u8 {
        galois_8::div(a, b)
    }

    fn exp(a: u8, n: usize) -> u8 {
        galois_8::exp(a, n)
    }

    fn zero() -> u8 {
        0
    }

    fn one() -> u8 {
        1
    }

    fn nth_internal(n: usize) -> u8 {
        n as u8
    }
}

fn to_stripe_error(error: reed_solomon_erasure::Error) -> StripeError {
    StripeError::Code(error.to_string())
}

impl<F: Field<Elem = u8> + Send + Sync> ErasureCode for ReedSolomon<F> {
    fn encode(&self, data: &[&[u8]], parity: &mut [Vec<u8>]) -> Result<(), StripeError> {
        self.encode_sep(data, parity).map_err(to_stripe_error)
    }

    fn restore_data(&self, shards: &mut [Option<Vec<u8>>]) -> Result<(), StripeError> {
        self.reconstruct_data(shards).map_err(to_stripe_error)
    }

    fn restore_all(&self, shards: &mut [Option<Vec<u8>>]) -> Result<(), StripeError> {
        self.reconstruct(shards).map_err(to_stripe_error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn portable_arithmetic_computes_the_same_shards() {
        for (data, parity) in [(1, 1), (4, 2), (10, 4)] {
            let shards: Vec<Vec<u8>> = (0..data)
                .map(|n| (0..1001).map(|i| (i * 31 + n * 7) as u8).collect())
                .collect();
            let slices: Vec<&[u8]> = shards.iter().map(Vec::as_slice).collect();
            let usual = fastest_erasure_code(data, parity).unwrap();
            let portable = reed_solomon_over_field::<PortableField>(data, parity).unwrap();
            let mut expected = vec![vec![0; 1001]; parity];
            let mut found = vec![vec![9; 1001]; parity];
            usual.encode(&slices, &mut expected).unwrap();
            portable.encode(&slices, &mut found).unwrap();
            assert_eq!(found, expected);

            let all: Vec<_> = shards.into_iter().chain(expected).map(Some).collect();
            let mut damaged = all.clone();
            damaged[..parity].fill(None);
            portable.restore_all(&mut damaged).unwrap();
            assert_eq!(damaged, all);
        }
    }
}
