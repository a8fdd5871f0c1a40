package main

// limitThreads does nothing. With one thread, calls that take long in the system keep the others from the network: under
// wine on a busy machine no TLS handshake ended in time.
func limitThreads() {}
