package health

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// A hung disk under the probe's CA file must not make the service look unresponsive.
func TestBlockedCAFileIsSkipped(t *testing.T) {
	t.Parallel()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := syscall.Mkfifo(ca, 0o600); err != nil { // Opening a FIFO blocks, like a hung mount.
		t.Fatal(err)
	}
	for _, kind := range []Kind{KindHTTP, KindBalancer} {
		expect(t, runCheck(t, Spec{Kind: kind, URL: "https://127.0.0.1:1/", CAFile: ca, Timeout: shortTimeout}), Skip, ca)
	}
	if err := os.WriteFile(ca, nil, 0o600); err != nil { // This unblocks the reader.
		t.Fatal(err)
	}
}
