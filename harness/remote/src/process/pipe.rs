//! Collects the output of a program, and passes it on line by line.

use std::fs::File;
use std::io;
use std::io::{PipeWriter, Write};

use jiff::Timestamp;
use quorate_model::secret;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::net::unix::pipe::Receiver;

use super::OnLine;

/// The output that a program writes to one pipe.
#[derive(Default)]
pub(super) struct Pipe {
    /// `None` if the output goes somewhere else.
    reader: Option<BufReader<Receiver>>,
    text: Vec<u8>,
    /// How many bytes of the text were passed on.
    passed_on: usize,
    /// The line before. It may say that the next one is a secret.
    previous: String,
    pub(super) log: Option<File>,
    pub(super) on_line: Option<OnLine>,
}

impl Pipe {
    /// Returns the end that the program writes to. Unlike `Stdio::piped`, it can serve as standard
    /// output and standard error at once, which keeps their lines in order.
    pub(super) fn open(&mut self) -> io::Result<PipeWriter> {
        let (reader, writer) = io::pipe()?;
        self.reader = Some(BufReader::new(Receiver::from_owned_fd(reader.into())?));
        Ok(writer)
    }

    /// Reads until all writers have closed the pipe. Dropping the future loses nothing it has read.
    pub(super) async fn read_to_end(&mut self) -> io::Result<()> {
        while let Some(reader) = &mut self.reader
            && reader.read_until(b'\n', &mut self.text).await? > 0
        {
            self.forward_line()?;
        }
        Ok(())
    }

    /// Passes on the last line even if it is incomplete, and returns the text.
    pub(super) fn into_text(mut self) -> io::Result<String> {
        if self.passed_on < self.text.len() {
            self.forward_line()?;
        }
        Ok(String::from_utf8_lossy(&self.text).into_owned())
    }

    fn forward_line(&mut self) -> io::Result<()> {
        let line = String::from_utf8_lossy(&self.text[self.passed_on..]);
        self.passed_on = self.text.len();
        if let Some(log) = &mut self.log {
            let both = secret::mask(&format!("{}\n{}", self.previous, line.trim_end()));
            let (_, masked) = both.split_once('\n').unwrap_or_default();
            writeln!(log, "{:.3} {masked}", Timestamp::now())?;
            line.trim_end().clone_into(&mut self.previous);
        }
        if let Some(on_line) = &self.on_line {
            on_line(line.trim_end());
        }
        Ok(())
    }
}
