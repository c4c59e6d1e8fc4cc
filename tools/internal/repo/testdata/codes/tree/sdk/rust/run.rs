run.warn("from-rust", text);
