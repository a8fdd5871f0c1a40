package main

// limitThreads does nothing on Windows. With one thread, slow system calls starve network I/O: under Wine on
// a busy machine, every TLS handshake timed out.
func limitThreads() {}
