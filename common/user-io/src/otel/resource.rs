//! Reads what a platform says about the program that sends traces: `OTEL_RESOURCE_ATTRIBUTES`, such
//! as `team=shop,region=eu%20west`, and `OTEL_SERVICE_NAME`.

/// The attributes, as pairs of name and value. Of two with one name, the last one holds. `value`
/// looks up a variable.
pub fn attributes(value: impl Fn(&str) -> Option<String>) -> Vec<(String, String)> {
    let text = value("OTEL_RESOURCE_ATTRIBUTES").unwrap_or_default();
    let service = value("OTEL_SERVICE_NAME").filter(|name| !name.is_empty());
    let pairs = text.split(',').filter_map(|pair| pair.split_once('='));
    let pairs = pairs.map(|(name, value)| (plain(name.trim()), plain(value.trim())));
    pairs.chain(service.map(|name| ("service.name".to_owned(), name))).collect()
}

/// The text without percent-encoding. One that is not encoded, such as `50%`, stays as it is.
fn plain(text: &str) -> String {
    decoded(text).unwrap_or_else(|| text.to_owned())
}

fn decoded(text: &str) -> Option<String> {
    let mut pieces = text.split('%');
    let mut bytes = pieces.next()?.as_bytes().to_vec();
    for piece in pieces {
        let digits = piece.get(..2).filter(|digits| digits.bytes().all(|b| b.is_ascii_hexdigit()))?;
        bytes.push(u8::from_str_radix(digits, 16).ok()?);
        bytes.extend(piece.bytes().skip(2));
    }
    String::from_utf8(bytes).ok()
}

#[cfg(test)]
mod tests {
    use super::attributes;

    fn read(text: &str, service: &str) -> Vec<String> {
        let value = |name: &str| Some(if name == "OTEL_SERVICE_NAME" { service } else { text }.to_owned());
        attributes(value).into_iter().map(|(name, value)| format!("{name}: {value}")).collect()
    }

    #[test]
    fn values_are_decoded_and_what_cannot_be_is_left_as_it_is() {
        assert_eq!(read("a=b%20c%2Cd, e%3d = %C3%A9 ", ""), ["a: b c,d", "e=: \u{e9}"]);
        assert_eq!(
            read("a=50%,b=%zz,c=%+1,d=%ff,e=%\u{e9}", ""),
            ["a: 50%", "b: %zz", "c: %+1", "d: %ff", "e: %\u{e9}"]
        );
        assert!(read(",nonsense,", "").is_empty());
    }

    #[test]
    fn the_name_of_the_service_is_the_last_word() {
        assert_eq!(read("service.name=other", "shop"), ["service.name: other", "service.name: shop"]);
    }
}
