//! Makes gauges and counters of numbers that are read for one scrape.

use std::sync::atomic::AtomicU64;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;

type Labels = [(&'static str, String); 1];

pub(super) fn gauge(value: u64) -> Gauge {
    let gauge = Gauge::default();
    gauge.set(i64::try_from(value).unwrap_or(i64::MAX));
    gauge
}

pub(super) fn counters(label: &'static str, counts: &[(&str, u64)]) -> Family<Labels, Counter> {
    let family = Family::<Labels, Counter>::default();
    for &(value, count) in counts {
        family.get_or_create(&[(label, value.to_owned())]).inc_by(count);
    }
    family
}

pub(super) fn family(label: &'static str, values: impl IntoIterator<Item = (String, u64)>) -> Family<Labels, Gauge> {
    let family = Family::<Labels, Gauge>::default();
    for (value, count) in values {
        family.get_or_create(&[(label, escaped(&value))]).set(i64::try_from(count).unwrap_or(i64::MAX));
    }
    family
}

/// Gauges in seconds, of times in milliseconds.
pub(super) fn seconds<'a>(
    label: &'static str,
    times_ms: impl IntoIterator<Item = (&'a String, f64)>,
) -> Family<Labels, Gauge<f64, AtomicU64>> {
    let family = Family::<Labels, Gauge<f64, AtomicU64>>::default();
    for (value, ms) in times_ms {
        family.get_or_create(&[(label, escaped(value))]).set(ms / 1_000.0);
    }
    family
}

/// Escapes what would end a label's value, because the library writes values as they are.
fn escaped(value: &str) -> String {
    value.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n")
}
