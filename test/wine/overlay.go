package wine

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// A patch works around a system call in Go's net package that fails under wine. It replaces the first
// occurrence of old that follows the text after.
type patch struct{ file, after, old, new string }

var patches = []patch{
	// Ignore WSAEOPNOTSUPP (10045). The call only suppresses an error that wine never reports.
	{file: "fd_windows.go", after: "SIO_UDP_NETRESET",
		old: "if err != nil {", new: "if err != nil && err != syscall.Errno(10045) {"},
	// Errors 13 and 9852 occur if the host has no IPv6 or no name server. Retry for IPv4 only.
	{file: "interface_windows.go", after: "err := windows.GetAdaptersAddresses(", old: "\n", new: `
		if err == syscall.Errno(13) || err == syscall.Errno(9852) {
			l = uint32(len(b))
			err = windows.GetAdaptersAddresses(syscall.AF_INET, flags, nil,
				(*windows.IpAdapterAddresses)(unsafe.Pointer(&b[0])), &l)
		}
`},
}

// WriteOverlay writes patched copies of standard library files to dir and returns the file to pass to `go
// build -overlay`. The patches work around features that wine lacks. Never use the overlay for a release
// build.
func WriteOverlay(dir string) (path string, err error) {
	root, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		return "", fmt.Errorf("finding GOROOT: %w", err)
	}
	text, replace := map[string]string{}, map[string]string{}
	for _, p := range patches {
		source := filepath.Join(strings.TrimSpace(string(root)), "src/net", p.file)
		if text[source] == "" {
			b, err := os.ReadFile(source)
			if err != nil {
				return "", err
			}
			text[source] = string(b)
		}
		before, rest, found := strings.Cut(text[source], p.after)
		head, tail, foundOld := strings.Cut(rest, p.old)
		if !found || !foundOld {
			return "", fmt.Errorf("%s has no %q after %q: this version of Go needs other changes for wine", source, p.old,
				p.after)
		}
		text[source] = before + p.after + head + p.new + tail
		replace[source] = filepath.Join(dir, p.file)
	}
	for source, file := range replace {
		err = errors.Join(err, os.WriteFile(file, []byte(text[source]), 0o644))
	}
	b, marshalErr := json.Marshal(map[string]any{"Replace": replace})
	path = filepath.Join(dir, "overlay.json")
	return path, errors.Join(err, marshalErr, os.WriteFile(path, b, 0o644))
}
