package address

import (
	"bytes"
	"log/slog"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
)

func TestExpiredVIPIsNotLoggedAsExternalRemoval(t *testing.T) {
	now := time.Unix(100, 0)
	for left, blamed := range map[time.Duration]bool{time.Second: true, -time.Millisecond: false} {
		var log bytes.Buffer
		a := New(Config{Clock: func() time.Time { return now }, Log: slog.New(slog.NewTextHandler(&log, nil))})
		a.WarnIfRemovedExternally(cluster.StateOnline, true, now.Add(time.Second))
		a.WarnIfRemovedExternally(cluster.StateOffline, true, now.Add(left))
		if log.Len() > 0 != blamed {
			t.Errorf("with %v of the lease left the log has %q", left, &log)
		}
	}
}
