//! The input line, with history and tab completion.

use quorate_model::Cluster;
use ratatui::Frame;
use ratatui::crossterm::event::{Event, KeyCode, KeyEvent};
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::Stylize;
use ratatui::widgets::Paragraph;
use tui_input::backend::crossterm::EventHandler;
use tui_input::{Input, InputRequest};

use crate::completion::Completer;

#[derive(Debug, Default)]
pub(crate) struct Prompt {
    input: Input,
    completer: Completer,
    /// The candidates, if the last completion was ambiguous.
    suggestions: Vec<String>,
    history: Vec<String>,
    /// The position in the history, counted from the end. Zero is a new line.
    back: usize,
}

impl Prompt {
    pub(crate) fn new(cluster: &Cluster) -> Self {
        Self {
            completer: Completer::new(cluster),
            ..Self::default()
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.input.value().is_empty()
    }

    pub(crate) fn suggestions(&self) -> &[String] {
        &self.suggestions
    }

    pub(crate) fn clear(&mut self) {
        self.suggestions.clear();
        self.recall(0);
    }

    /// Clears the prompt and returns its contents, or `None` if it was empty.
    pub(crate) fn submit(&mut self) -> Option<String> {
        let line = Some(self.input.value().trim().to_owned()).filter(|line| !line.is_empty());
        self.history.extend(line.clone());
        self.history.dedup();
        self.clear();
        line
    }

    pub(crate) fn edit(&mut self, key: KeyEvent) {
        self.suggestions.clear();
        match key.code {
            KeyCode::Up => self.recall(self.back + 1),
            KeyCode::Down => self.recall(self.back.saturating_sub(1)),
            KeyCode::Tab => self.complete(),
            _ => _ = self.input.handle_event(&Event::Key(key)),
        }
    }

    fn recall(&mut self, back: usize) {
        self.back = back.min(self.history.len());
        let line = self.history.get(self.history.len() - self.back);
        self.input = Input::new(line.cloned().unwrap_or_default());
    }

    fn complete(&mut self) {
        let before: String = self
            .input
            .value()
            .chars()
            .take(self.input.cursor())
            .collect();
        let (addition, words) = self.completer.complete(&before);
        for letter in addition.chars() {
            self.input.handle(InputRequest::InsertChar(letter));
        }
        if words.len() > 1 {
            self.suggestions = words;
        }
    }

    pub(crate) fn draw(&self, frame: &mut Frame<'_>, area: Rect) {
        let [sign, text] =
            Layout::horizontal([Constraint::Length(2), Constraint::Fill(1)]).areas(area);
        let hidden = self
            .input
            .visual_scroll(text.width.saturating_sub(1).into());
        frame.render_widget(">".bold(), sign);
        frame.render_widget(
            Paragraph::new(self.input.value()).scroll((0, hidden as u16)),
            text,
        );
        frame.set_cursor_position((
            text.x + self.input.visual_cursor().saturating_sub(hidden) as u16,
            text.y,
        ));
    }
}
