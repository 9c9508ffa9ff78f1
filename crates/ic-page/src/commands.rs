//! Commands and other code. They wrap only between words, and a command has a button that copies it.

use maud::{Markup, html};

use crate::elements::{name, visible};

/// Maximum length of a word that fits any line, in bytes. A longer one needs a box within which it can break, and a
/// browser may part such a box from the comma after it.
const MAX_UNBROKEN: usize = 24;

/// Returns a command on a line of its own, after where it is typed.
pub fn command(at: &str, line: &str) -> Markup {
    html! {
        div.cmd {
            div { span.at { (name(at)) "$ " } (words(line)) }
            (button())
        }
    }
}

/// Returns code within a sentence. Only a command of this program has a button: other code is a key or a setting.
pub fn code(text: &str) -> Markup {
    if text.starts_with("ovn-ic-db ") {
        html! { span { (words(text)) (button()) } }
    } else {
        words(text)
    }
}

/// Returns code whose words are elements, as a browser would otherwise break lines at their hyphens.
fn words(text: &str) -> Markup {
    html! {
        code {
            @for (index, word) in visible(text).split(' ').enumerate() {
                @if index > 0 { " " }
                @if !word.is_empty() {
                    @if word.len() > MAX_UNBROKEN { span.long { (word) } } @else { span { (word) } }
                }
            }
        }
    }
}

/// Returns the button that copies the `code` in its parent. The script reads the text that is shown, so that nothing
/// hidden gets into a shell.
fn button() -> Markup {
    html! { button.copy type="button" aria-live="polite" { "Copy" } }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn code_has_the_exact_command_without_its_prompt() {
        let html = command("az1", "ls 'a-b  <c>'  # d").into_string();
        let (_, rest) = html.split_once("<code>").expect("code");
        let (code, rest) = rest.split_once("</code>").expect("its end");
        let text = code.replace("<span>", "").replace("</span>", "");
        assert_eq!(text, "ls 'a-b  &lt;c&gt;'  # d");
        assert!(rest.contains("<button class=\"copy\""), "{html}");
    }

    #[test]
    fn code_in_a_sentence_has_a_button_only_if_it_is_a_command() {
        let has_button = |text| code(text).into_string().contains("<button");
        assert!(has_button("ovn-ic-db cluster recover"));
        assert!(!has_button("auto-route: \"true\""));
    }
}
