package gossip

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/hashicorp/memberlist"
)

// After a log flood, journald would also drop important messages.
func TestPeerCannotFloodLog(t *testing.T) {
	var out bytes.Buffer
	log := slog.New(slog.NewTextHandler(&out, nil))
	d, w := &delegate{log: log}, &logWriter{log: log}
	for i := range 1000 {
		n := &memberlist.Node{Name: fmt.Sprint(i, strings.Repeat("x", 5000))}
		d.NotifyConflict(n, n)
		fmt.Fprintf(w, "[WARN] memberlist: Got ping for unexpected node %s from=198.18.0.1:1", n.Name)
	}
	if lines := strings.Count(out.String(), "\n"); lines != 2 || out.Len() > 2000 {
		t.Errorf("%d lines, %d bytes", lines, out.Len())
	}
}
