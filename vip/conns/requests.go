package conns

// Requests counts the connections of other machines by what the kernel shows of their requests. See "Finishing requests" in
// vip/DESIGN.md.
type Requests struct {
	Connecting int // those in the TCP handshake, which lasts until the first data if the server uses TCP_DEFER_ACCEPT
	Open       int // all that have completed their handshake
	// Running counts those whose client is seen to wait for a response, or for the rest of one.
	Running int
	// Unfinished also counts those whose client has sent so recently that a request may be running unseen.
	Unfinished int
}
