//go:build integration && release

package witnessstore_test

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"hacluster/internal/peer/witnessstore"
)

// checkLocation runs Check with two members in this process.
func checkLocation(t *testing.T, location witnessstore.Location) error {
	t.Helper()
	writeTime, err := witnessstore.Check(t.Context(),
		witnessstore.LocalMember("a", location), witnessstore.LocalMember("b", location),
		func(ctx context.Context, key string) error { return witnessstore.Delete(ctx, location, key) })
	t.Logf("duration of a write: %v", writeTime)
	return err
}

func freePort(t *testing.T) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	return fmt.Sprint(ln.Addr().(*net.TCPAddr).Port)
}

// startServer runs a program until the test ends, and shows the end of its output if the test fails.
func startServer(t *testing.T, env []string, program string, args ...string) {
	t.Helper()
	if _, err := exec.LookPath(program); err != nil {
		t.Skipf("needs %s, which `./scripts/test release packages` installs", program)
	}
	var output strings.Builder
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir, cmd.Env = t.TempDir(), append(os.Environ(), env...)
	cmd.Stdout, cmd.Stderr = &output, &output
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Wait()
		if t.Failed() {
			t.Log(output.String()[max(0, output.Len()-3000):])
		}
	})
}

// retryUntilReady repeats an operation until a starting server accepts it.
func retryUntilReady(t *testing.T, operation func() error) {
	t.Helper()
	deadline := time.Now().Add(3 * time.Minute)
	for err := operation(); err != nil; err = operation() {
		if time.Now().After(deadline) {
			t.Fatalf("the server did not become ready: %v", err)
		}
		time.Sleep(200 * time.Millisecond)
	}
}

// testServer checks the contract, the races, and the error for wrong credentials.
func testServer(t *testing.T, location witnessstore.Location, wrongCredentials string) {
	// SeaweedFS completes one write before it has elected its master, but the second write waits for that.
	retryUntilReady(t, func() error {
		store := mustOpen(t, location, rand.Text())
		version, err := store.Swap(t.Context(), "", []byte("first"))
		if err == nil {
			_, err = store.Swap(t.Context(), version, []byte("second"))
		}
		return err
	})
	if err := checkLocation(t, location); err != nil {
		t.Errorf("the store was rejected: %v", err)
	}
	testContract(t, location)

	location.CredentialsFile = writeCredentials(t, wrongCredentials)
	_, _, err := mustOpen(t, location, "contract").Read(t.Context())
	if err == nil || errors.Is(err, witnessstore.ErrNotFound) || strings.Contains(err.Error(), "WRONG") {
		t.Errorf("reading with wrong credentials: %v", err)
	}
}

// SeaweedFS implements S3, and verifies the signatures. Its conditional writes are atomic since version 4.18.
func TestSeaweedFS(t *testing.T) {
	config := filepath.Join(t.TempDir(), "s3.json")
	const identities = `{"identities": [{"name": "had", "actions": ["Admin", "Read", "Write", "List"],
		"credentials": [{"accessKey": "AKIDHAD", "secretKey": "se/cr+et"}]}]}`
	if err := os.WriteFile(config, []byte(identities), 0o600); err != nil {
		t.Fatal(err)
	}
	port := freePort(t)
	args := []string{"server", "-dir=.", "-ip=127.0.0.1", "-master.volumeSizeLimitMB=16", "-master.telemetry=false",
		"-volume.minFreeSpace=0", "-s3", "-s3.config=" + config, "-s3.port=" + port, "-s3.port.iceberg=0",
		"-s3.port.grpc=" + freePort(t)}
	for _, part := range []string{"master", "volume", "filer"} {
		args = append(args, "-"+part+".port="+freePort(t), "-"+part+".port.grpc="+freePort(t))
	}
	startServer(t, nil, "weed", args...)

	// SeaweedFS creates the bucket when an administrator first writes to it.
	testServer(t, witnessstore.Location{URL: "http://127.0.0.1:" + port + "/witness/some prefix",
		CredentialsFile: writeCredentials(t, "AKIDHAD:se/cr+et")}, "AKIDHAD:WRONG")
}

// Azurite is Microsoft's emulator of Azure Storage. It verifies SAS tokens.
func TestAzurite(t *testing.T) {
	const account, key = "had", "the key of the account"
	port := freePort(t)
	startServer(t, []string{"AZURITE_ACCOUNTS=" + account + ":" + base64.StdEncoding.EncodeToString([]byte(key))},
		"azurite-blob", "--blobHost", "127.0.0.1", "--blobPort", port, "--silent", "--disableTelemetry")
	container := "http://127.0.0.1:" + port + "/" + account + "/witness"

	// The formats are those of "Create an account SAS" and "Create a service SAS" in the Azure documentation.
	const version, expiry = "2020-12-06", "2099-01-01T00:00:00Z"
	sign := func(fields ...string) string {
		mac := hmac.New(sha256.New, []byte(key))
		mac.Write([]byte(strings.Join(fields, "\n")))
		return "sv=" + version + "&se=" + expiry + "&sig=" + url.QueryEscape(base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	}
	accountToken := "sp=cw&ss=b&srt=c&" + sign(account, "cw", "b", "c", "", expiry, "", "", version, "", "")
	containerToken := "sp=rwd&sr=c&" +
		sign("rwd", "", expiry, "/blob/"+account+"/witness", "", "", "", version, "c", "", "", "", "", "", "", "")

	retryUntilReady(t, func() error {
		request, err := http.NewRequest(http.MethodPut, container+"?restype=container&"+accountToken, nil)
		if err != nil {
			return err
		}
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return err
		}
		if response.StatusCode != http.StatusCreated {
			t.Fatalf("creating the container: %s", response.Status)
		}
		return response.Body.Close()
	})
	testServer(t, witnessstore.Location{URL: container, CredentialsFile: writeCredentials(t, container+"?"+containerToken)},
		strings.Replace(containerToken, "sig=", "sig=WRONG", 1))
}

// TestDirectoryPassesCheck uses the directory in HAD_TEST_SHARE, so that it can also test a mounted share.
func TestDirectoryPassesCheck(t *testing.T) {
	location := witnessstore.Location{Path: cmp.Or(os.Getenv("HAD_TEST_SHARE"), t.TempDir())}
	if err := checkLocation(t, location); err != nil {
		t.Error(err)
	}
	testContract(t, location)
}
