// Package frozenrpc applies package frozen to RPC methods. It is separate so that the tests of package transport and
// of its dependencies can import package frozen.
package frozenrpc

import (
	"testing"

	"hacluster/internal/peer/transport"
	"hacluster/test/frozen"
)

// Check checks the request and the response of a method against the samples rpc-NAME.json.
func Check[Req, Resp any](t *testing.T, method transport.Method[Req, Resp]) {
	t.Helper()
	frozen.JSON[struct {
		Request  Req  `json:"request"`
		Response Resp `json:"response"`
	}](t, "rpc-"+method.Name)
}
