//! A file in `/proc` that is read repeatedly. The file stays open and its buffer is reused, so that reading is fast and
//! does not allocate in the measured process.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;

/// The initial buffer size. The buffer grows on the first read of a longer file.
const INITIAL_BUFFER_BYTES: usize = 1024;

/// An open file of `/proc`.
#[derive(Debug)]
pub struct ProcFile {
    file: File,
    text: Vec<u8>,
}

impl ProcFile {
    /// Opens the file, or returns `None` if it does not exist or access is denied.
    pub fn open(path: impl AsRef<Path>) -> Option<Self> {
        Some(ProcFile { file: File::open(path).ok()?, text: vec![0; INITIAL_BUFFER_BYTES] })
    }

    /// Returns the file's current text, or `None` once its process or thread has ended.
    pub fn read(&mut self) -> Option<&str> {
        let mut end = 0;
        loop {
            if end == self.text.len() {
                self.text.resize(2 * end, 0);
            }
            // A short read is not the end of the file: the kernel returns only as many whole records as fit.
            match self.file.read_at(&mut self.text[end..], end as u64).ok()? {
                0 => return std::str::from_utf8(&self.text[..end]).ok(),
                more => end += more,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_file_is_read_completely_every_time() {
        let path = "/proc/self/smaps";
        let mut file = ProcFile::open(path).unwrap();
        for _ in 0..2 {
            let text = file.read().unwrap();
            assert!(text.len() > INITIAL_BUFFER_BYTES);
            assert!(text.trim_end().lines().last().unwrap().starts_with("VmFlags"), "{text}");
        }
        assert!(ProcFile::open("/proc/self/no-such-file").is_none());
    }
}
