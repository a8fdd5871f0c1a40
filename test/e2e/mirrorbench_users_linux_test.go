//go:build mirrorbench

package e2e

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"hacluster/internal/base/clock"
)

// keptUploads is the number of files that fileUsers keep in the directory.
const keptUploads = 1000

// fileUsers are four users who upload new files and delete the oldest. They repeat a request until it is acknowledged,
// so they know exactly which files a single server would have.
type fileUsers struct {
	pair   *benchPair
	client *http.Client

	acknowledged atomic.Int64
	requesting   sync.RWMutex // An audit holds it, so that no request is in flight.

	mu      sync.Mutex
	number  int
	uploads []storedUpload // the oldest first
}

type storedUpload struct {
	name           string
	acknowledgedAt time.Time
}

// uploadContent returns the 20 kB that belong to a name.
func uploadContent(name string) []byte { return bytes.Repeat([]byte(name), 20_000/len(name)) }

func isIntactUpload(file string) bool {
	content, _ := os.ReadFile(file)
	return bytes.Equal(content, uploadContent(filepath.Base(file)))
}

// repeatUntilStopped calls step in some goroutines, with a pause after each call.
func repeatUntilStopped(goroutines int, pause time.Duration, step func()) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	for range goroutines {
		running.Go(func() {
			for step(); clock.Sleep(ctx, pause); {
				step()
			}
		})
	}
	return func() {
		cancel()
		running.Wait()
	}
}

// startFileUsers returns when the directory has keptUploads files.
func (p *benchPair) startFileUsers() *fileUsers {
	u := &fileUsers{pair: p, client: &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			conn, err := p.dialVIP(ctx)
			return conn.Conn, err
		}}}}
	p.t.Cleanup(repeatUntilStopped(4, 40*time.Millisecond, u.changeOneFile))
	u.awaitChanges(keptUploads)
	return u
}

func (u *fileUsers) changeOneFile() {
	u.requesting.RLock()
	defer u.requesting.RUnlock()

	u.mu.Lock()
	u.number++
	method, name := http.MethodPut, fmt.Sprintf("upload-%d.dat", u.number)
	body := uploadContent(name)
	if len(u.uploads) > keptUploads {
		method, name, body = http.MethodDelete, u.uploads[0].name, nil
		u.uploads = u.uploads[1:]
	}
	u.mu.Unlock()

	for !u.tryRequest(method, name, body) {
		if !clock.Sleep(u.pair.ctx, 50*time.Millisecond) {
			return
		}
	}
	u.acknowledged.Add(1)
	if method == http.MethodPut {
		u.mu.Lock()
		defer u.mu.Unlock()
		u.uploads = append(u.uploads, storedUpload{name, time.Now()})
	}
}

func (u *fileUsers) tryRequest(method, name string, body []byte) bool {
	request, err := http.NewRequestWithContext(u.pair.ctx, method, "http://shop/files/"+name, bytes.NewReader(body))
	if err != nil {
		return false
	}
	response, err := u.client.Do(request)
	if err != nil {
		return false
	}
	response.Body.Close()
	return response.StatusCode == http.StatusOK
}

func (u *fileUsers) awaitChanges(count int64) {
	enough := u.acknowledged.Load() + count
	u.pair.eventually("the service takes uploads", func() (bool, string) { return u.acknowledged.Load() >= enough, "" })
}

// audit compares the owner's directory with the uploads and deletions that the service has acknowledged. A missing or damaged
// upload counts as lost, and a deleted file that exists again as revived. The directory then becomes the expected state, so that no
// file counts twice.
func (u *fileUsers) audit() (lost []storedUpload, revived int) {
	u.awaitChanges(10)
	u.requesting.Lock()
	defer u.requesting.Unlock()

	dir := benchDir(u.pair.Lab, u.pair.owner())
	names, err := filepath.Glob(dir + "/upload-*")
	u.pair.must(err)
	unexpected := map[string]bool{}
	for _, name := range names {
		unexpected[filepath.Base(name)] = true
	}

	var intact, toDelete []storedUpload
	for _, upload := range u.uploads {
		if isIntactUpload(filepath.Join(dir, upload.name)) {
			intact = append(intact, upload)
		} else {
			lost = append(lost, upload)
			if unexpected[upload.name] {
				toDelete = append(toDelete, upload)
			}
		}
		delete(unexpected, upload.name)
	}
	for name := range unexpected { // order-free
		toDelete = append(toDelete, storedUpload{name: name})
	}
	for _, upload := range toDelete {
		u.pair.eventually("a user deletes "+upload.name, func() (bool, string) { return u.tryRequest(http.MethodDelete, upload.name, nil), "" })
	}
	u.uploads = intact
	return lost, len(unexpected)
}
