//! Captures the output of a process, and forwards it line by line to a log and a callback.

use std::fs::File;
use std::io;
use std::io::{PipeWriter, Write};

use jiff::Timestamp;
use quorate_model::secret;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::net::unix::pipe::Receiver;

use super::OnLine;

/// The output that a process writes to one pipe.
#[derive(Default)]
pub(super) struct Pipe {
    /// `None` if the output is redirected elsewhere.
    reader: Option<BufReader<Receiver>>,
    text: Vec<u8>,
    /// The number of bytes of `text` that have been forwarded.
    forwarded: usize,
    /// Kept for masking, because a secret's key and its value can be on consecutive lines.
    previous_line: String,
    pub(super) log: Option<File>,
    pub(super) on_line: Option<OnLine>,
}

impl Pipe {
    /// Opens the pipe and returns its write end. Unlike `Stdio::piped`, the pipe can be shared by
    /// stdout and stderr, which keeps their lines in order.
    pub(super) fn open(&mut self) -> io::Result<PipeWriter> {
        let (reader, writer) = io::pipe()?;
        self.reader = Some(BufReader::new(Receiver::from_owned_fd(reader.into())?));
        Ok(writer)
    }

    /// Reads until all writers have closed the pipe. This is cancel safe: no data read is lost.
    pub(super) async fn read_to_end(&mut self) -> io::Result<()> {
        while let Some(reader) = &mut self.reader
            && reader.read_until(b'\n', &mut self.text).await? > 0
        {
            self.forward_line()?;
        }
        Ok(())
    }

    /// Forwards any unterminated last line, and returns the full output.
    pub(super) fn into_text(mut self) -> io::Result<String> {
        if self.forwarded < self.text.len() {
            self.forward_line()?;
        }
        Ok(String::from_utf8_lossy(&self.text).into_owned())
    }

    fn forward_line(&mut self) -> io::Result<()> {
        let line = String::from_utf8_lossy(&self.text[self.forwarded..]);
        self.forwarded = self.text.len();
        if let Some(log) = &mut self.log {
            let both = secret::mask(&format!("{}\n{}", self.previous_line, line.trim_end()));
            let (_, masked) = both.split_once('\n').unwrap_or_default();
            writeln!(log, "{:.3} {masked}", Timestamp::now())?;
            line.trim_end().clone_into(&mut self.previous_line);
        }
        if let Some(on_line) = &self.on_line {
            on_line(line.trim_end());
        }
        Ok(())
    }
}
