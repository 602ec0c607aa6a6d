//! Reads and evaluates `If-Match` and `If-None-Match` (RFC 9110, 13.1.1 and 13.1.2).
//! Only the values of a cluster with a leader have entity tags. Such a tag is the context of the value.

use axum::http::{HeaderMap, StatusCode};
use bytes::Bytes;
use driftkv_json::encoding;

use super::{Header, Problem};

/// A write tries one tag after the other, so their number is limited.
const TAGS_MAX: usize = 64;

/// The value of one of the two headers.
#[derive(Debug, PartialEq, Eq)]
pub enum Tags {
    /// It is `*`.
    Any,
    /// The tags that can match, without their quotes. In `If-Match`, weak ones never do.
    Listed(Vec<String>),
}

impl Tags {
    /// Reads all lines of `header` as one list.
    pub fn read(header: Header, headers: &HeaderMap) -> Result<Option<Tags>, Problem> {
        let lines = headers.get_all(header.name()).iter().map(|line| String::from_utf8_lossy(line.as_bytes()));
        let Some(text) = lines.map(String::from).reduce(|list, line| list + "," + &line) else { return Ok(None) };
        let wrong = || header.wrong(&format!("it takes *, or up to {TAGS_MAX} ETags with their quotes"));
        Tags::parse(&text, header == Header::IfNoneMatch).map(Some).ok_or_else(wrong)
    }

    fn parse(text: &str, takes_weak: bool) -> Option<Tags> {
        const SEPARATORS: [char; 3] = [',', ' ', '\t'];
        let (mut rest, mut tags) = (text.trim_matches(SEPARATORS), Vec::new());
        if rest == "*" {
            return Some(Tags::Any);
        }
        loop {
            let weak = rest.strip_prefix("W/");
            let (tag, after) = weak.unwrap_or(rest).strip_prefix('"')?.split_once('"')?;
            tags.extend((takes_weak || weak.is_none()).then(|| tag.to_owned()));
            if after.is_empty() {
                return (tags.len() <= TAGS_MAX).then_some(Tags::Listed(tags));
            }
            rest = after.trim_start().strip_prefix(',')?.trim_start_matches(SEPARATORS);
        }
    }

    /// Whether they match a value that exists, and has this tag or none.
    pub fn matches(&self, tag: Option<&str>) -> bool {
        match self {
            Tags::Any => true,
            Tags::Listed(tags) => tags.iter().any(|listed| Some(listed.as_str()) == tag),
        }
    }
}

/// The context that a tag stands for, if it can be one of ours.
pub fn context_of(tag: &str) -> Option<Bytes> {
    encoding::to_context(tag).ok().filter(|context| !context.is_empty())
}

/// The refusal of a request whose condition is false.
pub fn failed(header: Header) -> Problem {
    let why = format!("{}: this does not hold for the key as it is now; read it again", header.name());
    Problem::new(StatusCode::PRECONDITION_FAILED, "CONFLICT", why)
}

#[cfg(test)]
mod tests {
    use super::Tags;

    #[test]
    fn lists_may_have_weak_tags_empty_members_and_commas_in_tags() {
        let listed = |tags: &[&str]| Some(Tags::Listed(tags.iter().map(ToString::to_string).collect()));
        let text = r#", "a,b" ,, W/"c","""#;
        assert_eq!(
            [Tags::parse(text, true), Tags::parse(text, false)],
            [listed(&["a,b", "c", ""]), listed(&["a,b", ""])]
        );
        for wrong in ["", "a", r#""a" "b""#, r#"*, "a""#, r#"w/"a""#, r#""a"#] {
            assert_eq!(Tags::parse(wrong, true), None, "{wrong}");
        }
    }
}
