//! Screen layout and key handling. From top to bottom: cluster view, log, prompt and hint line.

use std::collections::VecDeque;
use std::time::Instant;

use ratatui::Frame;
use ratatui::crossterm::event::{Event, KeyCode, KeyModifiers};
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::Stylize;
use ratatui::text::{Line, Text};
use ratatui::widgets::{Block, Borders, Paragraph};

use crate::prompt::Prompt;
use crate::view::View;

/// How many lines the log keeps.
const LOG_LINES: usize = 2000;
/// The rows reserved for the log, the prompt and the hint.
const RESERVED_ROWS: u16 = 8;
/// How many lines Page Up and Page Down scroll.
const PAGE: usize = 5;

#[derive(Debug, Default)]
pub(crate) struct Screen {
    pub(crate) view: View,
    pub(crate) prompt: Prompt,
    pub(crate) has_changed: bool,
    pub(crate) is_closed: bool,
    log: VecDeque<String>,
    /// The scroll offset, in lines from the end of the log.
    scrolled: usize,
    /// Submitted lines that have not been run yet.
    queue: VecDeque<String>,
    /// When the current line started running, or `None` if the console is idle.
    busy_since: Option<Instant>,
}

/// The notification that a key press sends to the session.
#[derive(Debug, PartialEq)]
pub(crate) enum Reaction {
    Nothing,
    Typed,
    Interrupt,
}

impl Screen {
    pub(crate) fn print(&mut self, text: &str) {
        let text = console::strip_ansi_codes(text).replace('\t', "    ");
        self.log.extend(text.lines().map(str::to_owned));
        self.log.drain(..self.log.len().saturating_sub(LOG_LINES));
    }

    pub(crate) fn transcript(&self) -> String {
        self.log.iter().flat_map(|line| [line, "\n"]).collect()
    }

    /// Takes the next queued line, and marks the console as busy if there is one.
    pub(crate) fn next_line(&mut self) -> Option<String> {
        let line = self.queue.pop_front();
        self.busy_since = line.as_ref().map(|_| Instant::now());
        line
    }

    pub(crate) fn quit(&mut self) {
        self.queue = ["quit".to_owned()].into();
    }

    pub(crate) fn handle(&mut self, event: &Event) -> Reaction {
        let Some(key) = event.as_key_press_event() else {
            return Reaction::Nothing;
        };
        match (key.code, key.modifiers.contains(KeyModifiers::CONTROL)) {
            (KeyCode::Char('c'), true) if self.busy_since.is_some() => {
                self.queue.clear();
                return Reaction::Interrupt;
            }
            (KeyCode::Char('c' | 'd'), true) if self.prompt.is_empty() => {
                self.quit();
                return Reaction::Typed;
            }
            (KeyCode::Char('c'), true) => self.prompt.clear(),
            (KeyCode::Enter, _) | (KeyCode::Char('j'), true) => {
                self.queue.extend(self.prompt.submit());
                self.scrolled = 0;
                return Reaction::Typed;
            }
            (KeyCode::PageUp, _) => {
                self.scrolled = (self.scrolled + PAGE).min(self.log.len().saturating_sub(PAGE));
            }
            (KeyCode::PageDown, _) => self.scrolled = self.scrolled.saturating_sub(PAGE),
            _ => self.prompt.edit(key),
        }
        Reaction::Nothing
    }

    pub(crate) fn draw(&self, frame: &mut Frame<'_>) {
        let area = frame.area();
        let lines = self.view.lines(
            area.width.into(),
            area.height.saturating_sub(RESERVED_ROWS).into(),
        );
        let hint = self.hint();
        let hint = Text::from_iter(
            textwrap::wrap(&hint, usize::from(area.width).max(1))
                .into_iter()
                .take(6),
        );
        let rows = [
            Constraint::Length(lines.len() as u16),
            Constraint::Fill(1),
            Constraint::Length(1),
            Constraint::Length(hint.height() as u16),
        ];
        let [view, log, prompt, bottom] = Layout::vertical(rows).areas(area);
        frame.render_widget(Text::from(lines), view);
        frame.render_widget(
            Paragraph::new(self.log_in(log)).block(Block::new().borders(Borders::TOP)),
            log,
        );
        self.prompt.draw(frame, prompt);
        frame.render_widget(hint.dim(), bottom);
    }

    /// Returns the wrapped log lines that fit into `area`, below its top border.
    fn log_in(&self, area: Rect) -> Vec<Line<'_>> {
        let options =
            textwrap::Options::new(usize::from(area.width).max(10)).subsequent_indent("    ");
        let newest_first = self.log.iter().rev().skip(self.scrolled);
        let rows = newest_first.flat_map(|line| textwrap::wrap(line, &options).into_iter().rev());
        let mut rows = Vec::from_iter(
            rows.take(area.height.saturating_sub(1).into())
                .map(Line::from),
        );
        rows.reverse();
        rows
    }

    fn hint(&self) -> String {
        match (self.prompt.suggestions(), self.busy_since) {
            (words @ [_, ..], _) => words.join("  "),
            ([], Some(since)) => {
                let waiting = self.queue.front().map(|line| format!(" Next: {line}"));
                format!(
                    "Running for {} s. Press Ctrl-C to interrupt.{}",
                    since.elapsed().as_secs(),
                    waiting.unwrap_or_default()
                )
            }
            ([], None) => {
                "Tab: complete   Up: history   PgUp: scroll   help   save FILE   quit".to_owned()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use ratatui::backend::TestBackend;
    use ratatui::crossterm::event::KeyEvent;

    use super::*;
    use crate::view::tests::during_a_power_cut;

    fn press(screen: &mut Screen, code: KeyCode) -> Reaction {
        screen.handle(&Event::Key(code.into()))
    }

    fn type_in(screen: &mut Screen, text: &str) {
        text.chars()
            .for_each(|letter| _ = press(screen, KeyCode::Char(letter)));
    }

    fn control_c(screen: &mut Screen) -> Reaction {
        screen.handle(&Event::Key(KeyEvent::new(
            KeyCode::Char('c'),
            KeyModifiers::CONTROL,
        )))
    }

    fn drawn(width: u16, height: u16) -> String {
        let mut screen = Screen {
            view: during_a_power_cut(),
            ..Screen::default()
        };
        screen.print("> kill: master2\n\u{1b}[1m! fault: kill master2\u{1b}[0m\n");
        type_in(&mut screen, "start: master2");
        let mut terminal = ratatui::Terminal::new(TestBackend::new(width, height)).unwrap();
        terminal.draw(|frame| screen.draw(frame)).unwrap();
        terminal.backend().to_string()
    }

    #[test]
    fn draw_shows_power_cut_at_80x24() {
        insta::assert_snapshot!(drawn(80, 24));
    }

    #[test]
    fn draw_keeps_prompt_visible_in_small_terminals() {
        for (width, height) in [(20, 8), (40, 12), (300, 80)] {
            assert!(drawn(width, height).contains("> start: master2"));
        }
        drawn(1, 1);
    }

    #[test]
    fn ctrl_c_interrupts_then_clears_then_quits() {
        let screen = &mut Screen::default();
        for line in ["hold: 1h", "kill: masters"] {
            type_in(screen, line);
            press(screen, KeyCode::Enter);
        }
        assert_eq!(screen.next_line().unwrap(), "hold: 1h");
        assert_eq!(control_c(screen), Reaction::Interrupt);
        assert_eq!(screen.next_line(), None);
        press(screen, KeyCode::Up);
        assert_eq!(control_c(screen), Reaction::Nothing);
        assert_eq!(control_c(screen), Reaction::Typed);
        assert_eq!(screen.next_line().unwrap(), "quit");
    }
}
