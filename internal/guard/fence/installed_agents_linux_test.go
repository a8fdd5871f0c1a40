//go:build release

package fence

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
)

// The metadata of every installed fence agent can be parsed, and its default values pass validation.
func TestMetadataOfInstalledAgents(t *testing.T) {
	paths, err := filepath.Glob("/usr/sbin/fence_*")
	if err != nil || len(paths) == 0 {
		t.Skip("needs fence-agents")
	}
	for _, path := range paths {
		if filepath.Base(path) == "fence_ack_manual" {
			continue // This is an interactive command without metadata.
		}
		t.Run(filepath.Base(path), func(t *testing.T) {
			t.Parallel()
			a, err := loadAgent(t.Context(), filepath.Base(path))
			if err != nil {
				t.Fatal(err)
			}
			p := Params{}
			for _, q := range a.Metadata.Parameters {
				if q.HasDefault && !q.Deprecated && reservedParams[q.Name] == "" && q.Default != "" {
					p[q.Name] = q.Default
				}
			}
			for _, err := range a.checkParams(p) {
				if !strings.Contains(err.Error(), " is required") {
					t.Error(err)
				}
			}
			if !a.canFence() {
				t.Error("neither off nor reboot")
			}
		})
	}
}

func TestRealDummyAgent(t *testing.T) {
	if _, err := os.Stat("/usr/sbin/fence_dummy"); err != nil {
		t.Skip("needs fence-agents")
	}
	dir := t.TempDir()
	d := Device{Name: "dummy", Agent: "fence_dummy", Params: Params{"status_file": filepath.Join(dir, "status")},
		Nodes: map[string]Params{"n1": {}}}
	if errs := Check(t.Context(), []Device{d}); len(errs) > 0 {
		t.Fatal(errs)
	}
	f, err := Load(t.Context(), []Device{d}, Options{Self: "me"})
	if err != nil {
		t.Fatal(err)
	}
	for _, action := range []Action{Off, Reboot} {
		if on := f.PowerOn(t.Context(), "n1", 1); !on.Confirmed {
			t.Fatalf("%+v", on)
		}
		got := f.Run(t.Context(), Request{Node: "n1", Action: action, Epoch: 1})
		if !got.Confirmed {
			t.Errorf("%+v", got)
		}
		t.Logf("%s confirmed after %v, %d runs", action, got.Took, len(got.Attempts))
	}
	if h := f.CheckDevices(t.Context(), "n1"); len(h) != 1 || h[0].State != StateOn {
		t.Errorf("after the reboot: %+v", h)
	}
}

// vCenter has a suspended machine, and a certificate that no CA has signed.
func TestRealVMwareAgent(t *testing.T) {
	if _, err := os.Stat("/usr/sbin/fence_vmware_rest"); err != nil {
		t.Skip("needs fence-agents")
	}
	var wasStarted atomic.Bool
	vCenter := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case strings.HasSuffix(r.URL.Path, "/session"):
			io.WriteString(w, `{"value": "session"}`)
		case strings.HasSuffix(r.URL.Path, "/power/start"):
			wasStarted.Store(true)
		case wasStarted.Load():
			io.WriteString(w, `{"value": [{"vm": "vm-1", "name": "n1", "power_state": "POWERED_ON"}]}`)
		default:
			io.WriteString(w, `{"value": [{"vm": "vm-1", "name": "n1", "power_state": "SUSPENDED"}]}`)
		}
	}))
	defer vCenter.Close()
	host, port, _ := net.SplitHostPort(vCenter.Listener.Addr().String())

	for insecure, isTrusted := range map[string]bool{"1": true, "0": false} {
		d := Device{Name: "vcenter", Agent: "fence_vmware_rest", Nodes: map[string]Params{"n1": {"plug": "n1"}},
			Params: Params{"ip": host, "ipport": port, "username": "had", "password": "x", "ssl_insecure": insecure}}
		f, err := Load(t.Context(), []Device{d}, Options{Self: "me"})
		if err != nil {
			t.Fatal(err)
		}
		got := f.Run(t.Context(), Request{Node: "n1", Action: Reboot})
		if got.Confirmed != isTrusted || wasStarted.Load() {
			t.Errorf("ssl_insecure = %s: confirmed %v, started %v: %s", insecure, got.Confirmed, wasStarted.Load(), got.Reason)
		}
	}
}
