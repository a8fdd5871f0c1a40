package gossip

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
	"go.uber.org/goleak"

	"hacluster/internal/base/testutil"
	"hacluster/internal/core/cluster"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(waitForProbes{m}) }

// waitForProbes runs the tests and then waits for memberlist's running probes, which outlive Shutdown until
// they time out. Any other leaked goroutine fails immediately.
type waitForProbes struct{ *testing.M }

func (m waitForProbes) Run() int {
	code := m.M.Run()
	const longest = 8 * probeInterval // memberlist's AwarenessMaxMultiplier
	const probe = "github.com/hashicorp/memberlist.(*Memberlist).probeNode"
	if err := goleak.Find(goleak.IgnoreAnyFunction(probe)); err != nil {
		fmt.Println(err)
		return 1
	}
	for end := time.Now().Add(longest); goleak.Find() != nil && time.Now().Before(end); { // Find sleeps between retries.
	}
	return code
}

var testKey = bytes.Repeat([]byte{7}, keySize)

func open(t *testing.T, name string, change func(*Config)) *Membership {
	t.Helper()
	cfg := Config{Name: name, Role: cluster.RoleMember, Version: "1.2.3", Key: testKey,
		Advertise: []string{"127.0.0.1"}, Addresses: []string{name + ":7400"}}
	if change != nil {
		change(&cfg)
	}
	m, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { m.Close(false) })
	return m
}

func findMember(m *Membership, name string) (Member, bool) {
	for _, member := range m.Members() {
		if member.Name == name {
			return member, true
		}
	}
	return Member{}, false
}

func TestNodesFindEachOther(t *testing.T) {
	t.Parallel()
	a := open(t, "a", nil)
	var mu sync.Mutex
	changes := 0
	b := open(t, "b", func(c *Config) {
		c.Role = cluster.RoleWitness
		c.Addresses = []string{"10.0.0.2:7400", "10.1.0.2:7400"}
		c.Seeds = func() []string { return []string{a.Addr()} }
		c.OnChange = func() { mu.Lock(); changes++; mu.Unlock() }
	})
	testutil.Eventually(t, "a sees b", func() bool { member, ok := findMember(a, "b"); return ok && member.Alive })
	testutil.Eventually(t, "b sees a", func() bool { member, ok := findMember(b, "a"); return ok && member.Alive })
	got, _ := findMember(a, "b")
	want := Member{Name: "b", Role: cluster.RoleWitness, Version: "1.2.3",
		Addresses: []string{"10.0.0.2:7400", "10.1.0.2:7400"}, Alive: true}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	testutil.Eventually(t, "b is told", func() bool { mu.Lock(); defer mu.Unlock(); return changes > 0 })

	if err := b.Close(true); err != nil {
		t.Error(err)
	}
	testutil.Eventually(t, "a knows that b has gone", func() bool {
		member, ok := findMember(a, "b")
		return ok && !member.Alive
	})
}

func TestPeerThatComesLaterIsFound(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	addr := ln.Addr().(*net.TCPAddr)
	ln.Close()
	asked := make(chan struct{}, 100)
	a := open(t, "a", func(c *Config) {
		c.Seeds = func() []string { asked <- struct{}{}; return []string{addr.String()} }
	})
	<-asked
	open(t, "b", func(c *Config) { c.Port = addr.Port })
	testutil.Eventually(t, "a sees b", func() bool { member, ok := findMember(a, "b"); return ok && member.Alive })
}

func TestWrongKeyCannotJoin(t *testing.T) {
	t.Parallel()
	a := open(t, "a", nil)
	asked := make(chan struct{}, 100)
	stranger := open(t, "x", func(c *Config) {
		c.Key = bytes.Repeat([]byte{8}, keySize)
		c.Seeds = func() []string { asked <- struct{}{}; return []string{a.Addr()} }
	})
	<-asked
	<-asked // The first attempt has finished.
	if n, err := stranger.list.Join([]string{a.Addr()}); err == nil || n != 0 {
		t.Errorf("joined %d, %v", n, err)
	}
	if got := a.Members(); len(got) != 1 {
		t.Errorf("a took in %+v", got)
	}
	if got := stranger.Members(); len(got) != 1 {
		t.Errorf("the stranger learned %+v", got)
	}
}

func TestGossipSurvivesGarbage(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	var logged bytes.Buffer
	a := open(t, "a", func(c *Config) {
		c.Log = slog.New(slog.NewTextHandler(lockedWriter{&mu, &logged}, nil))
	})
	for range 50 {
		c, err := net.Dial("udp", a.Addr())
		if err != nil {
			t.Fatal(err)
		}
		c.Write([]byte("\x01garbage " + strings.Repeat("\xff", 900)))
		c.Close()
		c, err = net.Dial("tcp", a.Addr())
		if err != nil {
			t.Fatal(err)
		}
		c.Write([]byte("\n\x00\x00\x00\x13\x01GET / HTTP/1.0\r\n\r\n")) // The header is valid.
		c.Close()
	}
	b := open(t, "b", func(c *Config) { c.Seeds = func() []string { return []string{a.Addr()} } })
	testutil.Eventually(t, "a and b meet all the same", func() bool {
		member, ok := findMember(b, "a")
		return ok && member.Alive
	})
	mu.Lock()
	defer mu.Unlock()
	if n := strings.Count(logged.String(), "\n"); n > 12 {
		t.Errorf("garbage made %d log lines:\n%s", n, logged.String())
	}
}

type lockedWriter struct {
	mu *sync.Mutex
	b  *bytes.Buffer
}

func (w lockedWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.b.Write(p)
}

func TestOpenRefuses(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*Config)
		text   string
	}{
		"a short key":         {func(c *Config) { c.Key = c.Key[:16] }, "key file"},
		"no address":          {func(c *Config) { c.Advertise = nil }, "no address"},
		"a role without name": {func(c *Config) { c.Role = "boss" }, "boss"},
		"a port that is none": {func(c *Config) { c.Port = 70000 }, "gossip port"},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := Config{Name: "a", Role: cluster.RoleMember, Key: testKey,
				Advertise: []string{"127.0.0.1"}}
			tc.change(&cfg)
			m, err := Open(cfg)
			if err == nil {
				m.Close(false)
			}
			if err == nil || !strings.Contains(err.Error(), tc.text) {
				t.Errorf("got %v, want %q", err, tc.text)
			}
		})
	}
}

func TestMetadataIsCutToFit(t *testing.T) {
	m := metadata{Role: cluster.RoleMember, Version: "1"}
	for range 100 {
		m.Addresses = append(m.Addresses, "node.example.org:7400")
	}
	b, err := encodeMeta(m)
	if err != nil {
		t.Fatal(err)
	}
	got, err := decodeMeta(b)
	if err != nil || len(b) > 512 || len(got.Addresses) == 0 || got.Version != "1" {
		t.Errorf("%d bytes, %+v, %v", len(b), got, err)
	}
	if _, err := encodeMeta(metadata{Role: cluster.RoleMember, Version: strings.Repeat("v", 600)}); err == nil {
		t.Error("a version of 600 characters was taken")
	}
}

func FuzzDecodeMeta(f *testing.F) {
	f.Add([]byte(`{"r":"member","v":"1.0","a":["10.0.0.1:7400"]}`))
	f.Add([]byte(`{"r":"witness","new":{"x":[1]}}`))
	f.Add([]byte(`{"r":"member","v":"\u001b[31m"}`))
	f.Add([]byte("\x00"))
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := decodeMeta(b)
		if err != nil {
			return
		}
		if m.validate() != nil {
			t.Errorf("%q gave %+v", b, m)
		}
		if _, err := json.Marshal(m); err != nil {
			t.Error(err)
		}
	})
}

// memberlist would read a 19 MB message before checking the key. The connection must be closed early, and
// gossip must keep working.
func TestStreamSizeIsLimited(t *testing.T) {
	t.Parallel()
	const size = 19 << 20
	a := open(t, "a", nil)
	head := []byte{encryptedMsgType, 0, 0, 0, 0, encryptionVersion} // Bytes 1 to 4 are the length.
	binary.BigEndian.PutUint32(head[1:], size)
	var strangers sync.WaitGroup
	var whole atomic.Int32
	for range 3 { // More senders would hit memberlist's own deadline instead of the limit.
		strangers.Go(func() {
			c, err := net.Dial("tcp", a.Addr())
			if err != nil {
				return
			}
			defer c.Close()
			c.SetDeadline(time.Now().Add(20 * time.Second))
			if _, err := c.Write(append(head, make([]byte, size)...)); err == nil {
				whole.Add(1)
			}
		})
	}
	strangers.Wait()
	if n := whole.Load(); n > 0 {
		t.Errorf("%d messages of %d bytes were read to their end", n, size)
	}
	b := open(t, "b", func(c *Config) { c.Seeds = func() []string { return []string{a.Addr()} } })
	testutil.Eventually(t, "the next node is heard", func() bool {
		member, ok := findMember(a, "b")
		y, ok2 := findMember(b, "a")
		return ok && ok2 && member.Alive && y.Alive
	})
}

// Shutdown releases the port even if received packets and connections were never consumed.
func TestShutdownDiscardsUnreadInput(t *testing.T) {
	l := log.New(io.Discard, "", 0)
	inner, err := listen(0, l)
	if err != nil {
		t.Fatal(err)
	}
	b := newGuardedTransport(inner)
	port := b.GetAutoBindPort()
	addr := net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
	for range 2 {
		if _, err := b.WriteTo([]byte{encryptionVersion}, addr); err != nil {
			t.Fatal(err)
		}
		c, err := b.DialTimeout(addr, 5*time.Second)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
	}
	if err := b.Shutdown(); err != nil {
		t.Error(err)
	}
	again, err := listen(port, l)
	if err != nil {
		t.Fatal(err)
	}
	again.Shutdown()
}

// A compromised witness has the gossip key and can announce fake nodes.
func TestMemberCountIsLimited(t *testing.T) {
	d := &delegate{members: map[string]Member{"n1": {}}}
	for i := range maxMembers - 1 {
		name := strconv.Itoa(i)
		if err := d.NotifyAlive(&memberlist.Node{Name: name}); err != nil {
			t.Fatal(err)
		}
		d.members[name] = Member{}
	}
	if d.NotifyAlive(&memberlist.Node{Name: "n1"}) != nil || d.NotifyAlive(&memberlist.Node{Name: "one more"}) == nil {
		t.Error("it knows a node no more, or takes one more")
	}
}

// Without the key, any host can obtain a message and return it with a different encryption version. If it
// reached memberlist, this test would panic.
func TestTamperedEncryptionVersionDoesNotPanic(t *testing.T) {
	t.Parallel()
	a := open(t, "a", nil)
	call := func(parts ...[]byte) []byte {
		c, err := net.Dial("tcp", a.Addr())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		for _, part := range parts {
			c.Write(part) // The server may have closed the connection.
		}
		answer, _ := io.ReadAll(c)
		return answer
	}
	seen := call([]byte{encryptedMsgType, 0, 0, 0, 1, encryptionVersion})
	if len(seen) <= versionOffset || seen[0] != encryptedMsgType || seen[versionOffset] != encryptionVersion {
		t.Fatalf("the library answers % x", seen)
	}
	seen[versionOffset] = 0
	call(seen)
	call(seen[:versionOffset], seen[versionOffset:])

	// The last byte of this packet claims more padding than the packet contains.
	block, _ := aes.NewCipher(testKey)
	gcm, _ := cipher.NewGCM(block)
	packet := make([]byte, 1+gcm.NonceSize())
	packet = gcm.Seal(packet, make([]byte, gcm.NonceSize()), bytes.Repeat([]byte{200}, 40), nil)
	udp, err := net.Dial("udp", a.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer udp.Close()
	if _, err := udp.Write(packet); err != nil {
		t.Fatal(err)
	}
	peer, err := net.ResolveUDPAddr("udp", a.Addr())
	if err != nil {
		t.Fatal(err)
	}
	b := open(t, "b", nil)
	testutil.EventuallySucceeds(t, "a answers a later packet", func() error {
		_, err := b.list.Ping("a", peer)
		return err
	})
}
