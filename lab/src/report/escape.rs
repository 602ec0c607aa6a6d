//! Escapes texts for XML and HTML, because titles and labels come from users' files.
//! Invariant: the result holds no markup, no quote, and no character that XML 1.0 (2.2) forbids. So
//! it may stand in an element or in an attribute.
//! Not here: Markdown (`summary`), CSV (`cells`).

/// `raw`, safe to write into an element or between quotes.
pub(super) fn escape(raw: &str) -> String {
    let mut text = String::with_capacity(raw.len());
    for letter in raw.chars() {
        match letter {
            '&' => text.push_str("&amp;"),
            '<' => text.push_str("&lt;"),
            '>' => text.push_str("&gt;"),
            '"' => text.push_str("&quot;"),
            '\'' => text.push_str("&#39;"),
            '\t' | '\n' | '\r' => text.push(letter),
            letter if letter.is_control() || matches!(letter, '\u{fffe}' | '\u{ffff}') => {}
            letter => text.push(letter),
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::escape;

    #[test]
    fn markup_and_quotes_become_text_and_control_characters_go() {
        assert_eq!(escape("<a b='c'>\"&\0\u{1b}[0m\n"), "&lt;a b=&#39;c&#39;&gt;&quot;&amp;[0m\n");
    }
}
