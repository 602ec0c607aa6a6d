//! The forms that texts of a manifest must have. Each is the pattern of a field in the CRD, which a
//! test compares with it.

fn is_low(letter: char) -> bool {
    letter.is_ascii_lowercase() || letter.is_ascii_digit()
}

fn is_high_or_low(letter: char) -> bool {
    letter.is_ascii_alphanumeric()
}

/// Whether `text` begins and ends with letters for which `is_end` holds, with those and `inner`
/// between them.
fn is_word(text: &str, is_end: fn(char) -> bool, inner: &str) -> bool {
    let is_inner = |letter| is_end(letter) || inner.contains(letter);
    text.starts_with(is_end) && text.ends_with(is_end) && text.chars().all(is_inner)
}

/// A label of RFC 1123.
pub(crate) fn is_label(text: &str) -> bool {
    is_word(text, is_low, "-")
}

/// The name of a StorageClass.
pub(super) fn is_class(text: &str) -> bool {
    is_word(text, is_low, "-.")
}

/// The name of an object.
pub(super) fn is_domain(text: &str) -> bool {
    text.split('.').all(is_label)
}

/// A host or an IP address for a certificate. Kubernetes takes no IPv4 address in the form of IPv6.
pub(super) fn is_host(text: &str) -> bool {
    let name = text.strip_prefix("*.").unwrap_or(text);
    let is_last_a_word = name.rsplit('.').next().is_some_and(|last| last.starts_with(|c: char| c.is_ascii_lowercase()));
    let is_name = is_last_a_word && name.split('.').all(|label| label.len() <= 63 && is_label(label));
    is_name || text.parse::<std::net::IpAddr>().is_ok_and(|ip| ip.to_canonical() == ip)
}

/// A bucket, or the beginning of buckets followed by `*`.
pub(super) fn is_pattern(text: &str) -> bool {
    !text.strip_suffix('*').unwrap_or(text).contains('*')
}

/// The name of a declared bucket. A `*` would look like a pattern, and the other signs divide the flag of a node.
pub(super) fn is_bucket(text: &str) -> bool {
    !text.contains(|letter: char| letter.is_ascii_control() || " *,;=".contains(letter))
}

/// The key of a label or a taint.
pub(crate) fn is_key(text: &str) -> bool {
    let (domain, name) = text.split_once('/').map_or((None, text), |(domain, name)| (Some(domain), name));
    domain.is_none_or(is_domain) && name.len() <= 63 && is_word(name, is_high_or_low, "-_.") && text.len() <= 317
}

/// The value of a label or a taint.
pub(crate) fn is_value(text: &str) -> bool {
    text.is_empty() || (text.len() <= 63 && is_word(text, is_high_or_low, "-_."))
}

/// The reference of a container image.
pub(super) fn is_image(text: &str) -> bool {
    let is_space = |letter| matches!(letter, ' ' | '\t'..='\r');
    text.starts_with(|first: char| first.is_ascii_alphanumeric() || first == '[') && !text.contains(is_space)
}

/// The size of a volume.
pub(super) fn is_size(text: &str) -> bool {
    let digits = text.len() - text.trim_start_matches(|c: char| c.is_ascii_digit()).len();
    let (number, unit) = text.split_at(digits);
    let units = ["", "k", "M", "G", "T", "P", "Ki", "Mi", "Gi", "Ti", "Pi"];
    (1..=18).contains(&digits) && !number.starts_with('0') && units.contains(&unit)
}

/// The address of a collector of traces.
pub(super) fn is_endpoint(text: &str) -> bool {
    let address = text.strip_prefix("http://").and_then(|address| address.rsplit_once(':'));
    address.is_some_and(|(host, port)| {
        let is_port = (1..=5).contains(&port.len()) && port.bytes().all(|digit| digit.is_ascii_digit());
        is_port && !port.starts_with('0') && is_word(host, is_high_or_low, "-.")
    })
}

/// The `host:port` of another region.
pub(super) fn is_address(text: &str) -> bool {
    let Some((host, port)) = text.rsplit_once(':') else { return false };
    let is_host = match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
        Some(literal) => literal.contains(':') && !literal.contains('.') && is_host(literal),
        None => !host.is_empty() && host.chars().all(|letter| is_high_or_low(letter) || "-._".contains(letter)),
    };
    is_host && !port.starts_with(['0', '+']) && port.parse::<u16>().is_ok()
}

/// Whether `text` has the form of a time of cron. Only the operator reads its fields.
pub(super) fn is_schedule(text: &str) -> bool {
    let is_word = |word: &str| !word.is_empty() && word.bytes().all(|letter| letter.is_ascii_lowercase());
    let fields = text.split(' ').filter(|field| !field.is_empty()).count();
    text.strip_prefix('@').is_some_and(is_word) || (fields == 5 && text.trim_matches(' ') == text)
}

/// A share in percent.
pub(super) fn is_share(text: &str) -> bool {
    let are_digits =
        |text: &str, max: usize| (1..=max).contains(&text.len()) && text.bytes().all(|digit| digit.is_ascii_digit());
    let is_number = |number: &str| match number.split_once('.') {
        Some((whole, part)) => are_digits(whole, 2) && are_digits(part, 4),
        None => number == "100" || are_digits(number, 2),
    };
    text.strip_suffix('%').is_some_and(is_number)
}

/// Whole days, hours, minutes and seconds, in this order, and not all 0. Their digits are limited, so that a node
/// can read the sum.
pub(super) fn is_duration(text: &str) -> bool {
    let mut units = [('d', 4), ('h', 4), ('m', 5), ('s', 7)].into_iter();
    let is_part =
        |part: &str| units.any(|(unit, digits)| part.ends_with(unit) && (2..=digits + 1).contains(&part.len()));
    text.split_inclusive(|c: char| !c.is_ascii_digit()).all(is_part) && text.contains(|c| ('1'..='9').contains(&c))
}
