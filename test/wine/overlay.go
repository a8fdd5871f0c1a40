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

// patch is a call of Go's package net that wine answers with an error.
type patch struct{ file, after, old, new string }

var patches = []patch{
	// 10045, "operation not supported". The call turns off an error message that wine never sends.
	{"fd_windows.go", "SIO_UDP_NETRESET", "if err != nil {", "if err != nil && err != syscall.Errno(10045) {"},
	// 13 and 9852, where the host has no IPv6 or no name server: ask again for IPv4 only.
	{"interface_windows.go", "err := windows.GetAdaptersAddresses(", "\n", `
		if err == syscall.Errno(13) || err == syscall.Errno(9852) {
			l = uint32(len(b))
			err = windows.GetAdaptersAddresses(syscall.AF_INET, flags, nil,
				(*windows.IpAdapterAddresses)(unsafe.Pointer(&b[0])), &l)
		}
`},
}

// WriteOverlay writes a file for `go build -overlay`, beside the files that it names. It changes the standard library
// of the installed Go where wine lacks something that Windows has. Never build what users get with it.
func WriteOverlay(dir string) (path string, err error) {
	root, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		return "", fmt.Errorf("asking go for its folder: %w", err)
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
