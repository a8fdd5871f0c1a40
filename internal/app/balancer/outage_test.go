package balancer

import (
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"hacluster/internal/app/httpd"
)

// A web server that drops connections is down. One that rejects the password is still working.
func TestIsUnresponsive(t *testing.T) {
	for name, c := range map[string]struct {
		answer func(w http.ResponseWriter, conn func() *net.TCPConn)
		silent bool
	}{
		"closed": {func(_ http.ResponseWriter, conn func() *net.TCPConn) { conn().Close() }, true},
		"reset": {func(_ http.ResponseWriter, conn func() *net.TCPConn) {
			c := conn()
			c.SetLinger(0)
			c.Close()
		}, true},
		"refused": {func(w http.ResponseWriter, _ func() *net.TCPConn) { w.WriteHeader(http.StatusUnauthorized) }, false},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			c.answer(w, func() *net.TCPConn {
				conn, _, _ := http.NewResponseController(w).Hijack()
				return conn.(*net.TCPConn)
			})
		}))
		defer server.Close()
		if _, err := (httpd.Access{}).FetchMembers(t.Context(), server.URL+"/jk"); err == nil || isUnresponsive(err) != c.silent {
			t.Errorf("%s: %v", name, err)
		}
	}
}
