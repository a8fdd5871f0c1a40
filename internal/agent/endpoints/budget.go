package endpoints

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"sync"

	"hacluster/internal/base/fsutil"
)

// maxConnections is half of the default of max_connect_errors.
const maxConnections = 50

// A Budget limits the complete connections of a system on which Check returns ErrNotChecked. The counts are in a file,
// because the database's counter also outlasts a reboot of this node.
type Budget struct {
	File string

	mu sync.Mutex
}

// storedCounts is the content of Budget.File: the number of connections to each endpoint.
type storedCounts map[string]int

// Connect is like Check, but makes a complete connection. It returns ErrNotChecked if the budget is used up.
func (b *Budget) Connect(ctx context.Context, endpoint string) error {
	// The connection is recorded first, in case the agent is killed.
	var isAllowed bool
	err := b.update(endpoint, func(used int) int {
		isAllowed = used < maxConnections
		return min(used+1, maxConnections)
	})
	if err != nil || !isAllowed {
		return errors.Join(ErrNotChecked, err)
	}

	if err := tryAddresses(ctx, endpoint, connectFully); err != nil {
		return errors.Join(err, b.update(endpoint, func(used int) int { return max(used-1, 0) }))
	}
	return nil
}

// Reset restores the budget of an endpoint, because the application has logged in from this node.
func (b *Budget) Reset(endpoint string) error {
	return b.update(endpoint, func(int) int { return 0 })
}

// update changes the number of connections to an endpoint in the file.
func (b *Budget) update(endpoint string, change func(used int) int) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	var counts storedCounts
	text, err := fsutil.ReadFile(b.File)
	if err == nil {
		err = json.Unmarshal(text, &counts)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	used := change(counts[endpoint])
	if used == counts[endpoint] {
		return nil
	}
	if counts == nil {
		counts = storedCounts{}
	}
	counts[endpoint] = used
	if text, err = json.Marshal(counts); err != nil {
		return err
	}
	return fsutil.WritePrivateFile(b.File, text)
}
