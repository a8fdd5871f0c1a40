package fsutil

import (
	"context"
	"io"
	"time"

	"hacluster/internal/base/clock"
)

const (
	throttledChunkBytes = 1 << 20
	throttleFactor      = 3 // Sleeping 3 times as long as each chunk took limits the work to 25% of a CPU.
)

// CopyThrottled copies up to limit bytes, usually into a hash, and sleeps between the chunks. The agent has a high
// priority, and would otherwise take the processor from the service. It returns ctx.Err() if ctx ends first.
func CopyThrottled(ctx context.Context, to io.Writer, from io.Reader, limit int64) error {
	for limit > 0 {
		start := time.Now()
		n, err := io.Copy(to, io.LimitReader(from, min(limit, throttledChunkBytes)))
		if err != nil || n < throttledChunkBytes {
			return err
		}
		limit -= n
		if !clock.Sleep(ctx, throttleFactor*time.Since(start)) {
			return ctx.Err()
		}
	}
	return nil
}
