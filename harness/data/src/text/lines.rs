//! Finds the line numbers of positions in a text.

/// The line breaks of a text. With them, the lines of all items of a file are found without reading it once per item.
pub struct Lines {
    /// The offset of each line break, ascending.
    breaks: Vec<usize>,
}

impl Lines {
    /// Finds the line breaks of `text`.
    pub fn of(text: &str) -> Lines {
        Lines { breaks: text.match_indices('\n').map(|(offset, _)| offset).collect() }
    }

    /// Returns the number of the line that contains the byte at `offset`, counted from 1.
    pub fn number_at(&self, offset: usize) -> usize {
        self.breaks.partition_point(|&end| end < offset) + 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_break_belongs_to_the_line_that_it_ends() {
        let lines = Lines::of("a\n\nb");
        assert_eq!([0, 1, 2, 3, 99].map(|offset| lines.number_at(offset)), [1, 1, 2, 3, 3]);
    }
}
