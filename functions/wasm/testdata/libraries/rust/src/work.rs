//! Passes generated inputs to libraries.

use chrono::DateTime;
use num_bigint::BigInt;
use rust_decimal::Decimal;
use sha2::{Digest, Sha256};

pub fn run(seed: i64) -> String {
    let n = (seed + 1).wrapping_mul(0x2545_F491_4F6C_DD1D);
    let time = DateTime::from_timestamp(n % 4_000_000_000, 0).unwrap();
    let text = format!(
        "{} {} {} {} {} {:e}",
        time.format("%Y-%m-%d %H:%M:%S %j %a %U %I %y"),
        time.to_rfc3339(),
        time.to_rfc2822(),
        BigInt::from(n).pow(9) % BigInt::from(n >> 7).pow(4),
        Decimal::new(n, 6) / Decimal::new(seed + 7, 2) % Decimal::new(99_991, 3),
        n as f64 / 7.0,
    );
    let packed = miniz_oxide::deflate::compress_to_vec_zlib(text.repeat(4).as_bytes(), 6);
    format!("{text} {:02x?}", Sha256::digest(packed).as_slice())
}
