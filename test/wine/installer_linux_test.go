//go:build release

package wine

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"hacluster/test/lab"
	"hacluster/test/wincluster"
)

// The installer from scripts/package registers the had service, but does not start it before the machine is
// in a cluster. An upgrade keeps the cluster running. Uninstalling keeps the data and restores the start type
// of managed services.
func TestInstallerInstallsUpgradesAndRemoves(t *testing.T) {
	if *downtimeFile == "" {
		t.Skip("needs -cluster; run ./scripts/test release wine")
	}
	overlay, err := WriteOverlay(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	dist := t.TempDir()
	for _, version := range []string{"1.0.1", "1.0.2"} {
		pack := exec.Command("../../scripts/package", "-o", dist, "-only", "windows/amd64", version)
		pack.Env = append(os.Environ(), "GOFLAGS=-buildvcs=false -overlay="+overlay)
		if out, err := pack.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
	}
	l, err := lab.New(t.Context(), lab.Options{Nodes: []string{"n1"}})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	h := &host{Node: l.Nodes()[0]}
	if err := h.startMachine(); err != nil {
		t.Fatal(err)
	}
	waitForOutput := func(want, program string, args ...string) {
		t.Helper()
		for end := time.Now().Add(20 * time.Second); ; time.Sleep(200 * time.Millisecond) {
			out, err := h.Run(program, args...)
			if strings.Contains(out, want) {
				return
			}
			if time.Now().After(end) {
				t.Fatalf("%s %s: %v, want %q:\n%s", program, strings.Join(args, " "), err, want, out)
			}
		}
	}
	installer := func(what, version string) {
		t.Helper()
		file := "Z:" + strings.ReplaceAll(filepath.Join(dist, "had-"+version+"-windows-amd64.msi"), "/", `\`)
		if _, err := h.Run("msiexec", what, file, "/qn"); err != nil {
			t.Fatal(err)
		}
	}
	const hactl = `C:\Program Files\had\hactl.exe`
	service := exec.Command("go", "build", "-o", dist, lab.TestService)
	service.Env = append(os.Environ(), "GOOS=windows", "GOARCH=amd64", "CGO_ENABLED=0")
	if out, err := service.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	expectStartType := func(want string) {
		t.Helper()
		waitForOutput(want, "reg", "query", `HKLM\SYSTEM\CurrentControlSet\Services\web`, "/v", "Start")
	}
	installer("/i", "1.0.1")
	waitForOutput("STOPPED", "sc", "query", "had")
	waitForOutput("index.md", "cmd", "/c", "dir", `C:\Program Files\had\manual\docs`)
	waitForOutput("with its first node", hactl, "init", "--cluster", "shop", "--name", "n1", "--address", h.Addr(0).String())
	waitForOutput("had", "sc", "start", "had")
	waitForOutput("v1.0.1", hactl, "status", "-o", "wide")
	waitForOutput("", "sc", "create", "web", "start=", "auto", "binPath=", fmt.Sprintf("%s -service -name n1 -listen :%d",
		filepath.Join(dist, "testservice.exe"), wincluster.ServicePort))
	file := filepath.Join(dist, "cluster.toml")
	if err := os.WriteFile(file, []byte(`name = "shop"
[[group]]
name = "web"
[[group.resource]]
name = "service"
type = "windows-service"
unit = "web"
`), 0o644); err != nil {
		t.Fatal(err)
	}
	waitForOutput("applied configuration version", hactl, "config", "apply", file)
	waitForOutput("online", hactl, "group", "show", "web")
	expectStartType("0x3")   // manual
	installer("/i", "1.0.2") // The stopping agent waits for a standby longer than Windows Installer waits for it.
	waitForOutput("v1.0.2", hactl, "status", "-o", "wide")
	waitForOutput("online", hactl, "group", "show", "web")
	installer("/x", "1.0.2")
	expectStartType("0x2") // automatic
	if _, err := h.Run("sc", "query", "had"); err == nil {
		t.Error("the service is still registered")
	}
	waitForOutput("had.toml", "cmd", "/c", "dir", `C:\ProgramData\had`)
}
