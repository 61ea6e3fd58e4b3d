//! Builds a state from the commands of a checkpoint, beside the current one.

/// The checkpoint whose end has not been reached, if there is one. It is dropped if one of its chunks is missing.
#[derive(Debug)]
pub struct Loading<S>(Option<Box<Unfinished<S>>>);

#[derive(Debug)]
struct Unfinished<S> {
    id: u64,
    chunks: u32,
    state: S,
}

impl<S> Default for Loading<S> {
    fn default() -> Self {
        Self(None)
    }
}

impl<S: Default> Loading<S> {
    pub fn begin(id: u64) -> Self {
        let chunks = 0;
        let state = S::default();
        Self(Some(Box::new(Unfinished { id, chunks, state })))
    }

    /// The state so far, for a change between two chunks.
    pub fn state(&mut self) -> Option<&mut S> {
        self.0.as_mut().map(|it| &mut it.state)
    }

    /// Counts a chunk, and returns the state to which it must be applied.
    pub fn chunk(&mut self, id: u64, number: u32) -> Option<&mut S> {
        self.0.take_if(|it| (it.id, it.chunks) != (id, number));
        self.0.as_mut()?.chunks += 1;
        self.state()
    }

    /// Returns the state, if the checkpoint is complete.
    pub fn end(&mut self, id: u64, chunks: u32) -> Option<S> {
        let finished = self
            .0
            .take()
            .filter(|it| (it.id, it.chunks) == (id, chunks));
        finished.map(|it| it.state)
    }
}
