package transport

import "testing"

// This test relies on Linux binding an IP that the machine does not have.
func TestLoopbackLookupDoesNotReplaceCachedIP(t *testing.T) {
	const name, known = "localhost:0", "198.18.0.1:0"
	m, err := Listen([]string{name}, Config{Credentials: newFixture(t).creds("n1"),
		Hosts: NewHostCache(map[string]string{name: known})})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	if at := m.Addrs()[0].String(); isLoopbackAddr(at) || isExternalAddr("127.0.1.1:7400") {
		t.Errorf("it listens on %s", at)
	}
}
