//go:build release

package e2e

import (
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/testutil"
)

// An unsigned development build is installed, upgraded to a signed release, and removed. The node runs Debian, whose RPM
// database is empty, so rpm needs --nodeps.
func TestRPMPackageLifecycle(t *testing.T) {
	t.Parallel()
	needPrograms(t, "rpm", "gpg", "ar")
	const development, release = "2.0.0-dev.20270101120000.g1a2b3c4", "2.0.0"
	dir := t.TempDir()
	runScript(t, `scripts/package -o "$1/old" -only "linux/$2" "$3"`, dir, runtime.GOARCH, development)
	runScript(t, `export GNUPGHOME=$(mktemp -d) HAD_SIGN_PGP_KEY=$1/private.asc HAD_SIGN_PGP_PASSWORD_FILE=$1/password
		trap 'gpgconf --kill gpg-agent; rm -rf "$GNUPGHOME"' EXIT
		echo 'a password' >"$1/password"
		gpg="gpg --batch --armor --pinentry-mode loopback --passphrase-file $1/password"
		$gpg --quick-generate-key test@example.com rsa2048 sign
		$gpg --export-secret-keys >"$1/private.asc"
		$gpg --export >"$1/public.asc"
		scripts/package -o "$1/new" -only "linux/$2" "$3"

		# The same build has signed the Debian package.
		set -x; cd "$1/new"
		test "$(dpkg-deb --field had_*.deb Depends)" = systemd
		ar p had_*.deb _gpgorigin >had.sig
		ar p had_*.deb debian-binary control.tar.gz data.tar.gz | gpg --verify had.sig -`, dir, runtime.GOARCH, release)

	// The node image has the Debian release of this machine, so the node can run this machine's rpm.
	runScript(t, `cd "$1"
		tar -chf files.tar old/*.rpm new/*.rpm public.asc /usr/bin/rpm /usr/bin/rpmkeys /usr/lib/rpm/rpmrc /usr/lib/rpm/macros \
			/usr/lib/rpm/rpmpopt* $(ldd /usr/bin/rpm | awk '/=>/ { print $3 }')`, dir)
	c, ctx := startSystemdTestCluster(t, Options{OnlyBoot: true})
	node := Nodes[0]
	if err := c.System(node).CopyIn(filepath.Join(dir, "files.tar"), "/root/files.tar"); err != nil {
		t.Fatal(err)
	}
	run := func(script string) {
		t.Helper()
		if _, err := c.Shell(ctx, node, "sh", "-exc", script); err != nil {
			t.Fatal(err)
		}
	}
	waitForAgent := func(version string) {
		t.Helper()
		testutil.EventuallyWithin(t, time.Minute, "the agent reports version "+version, func() bool {
			status, _ := c.Shell(ctx, node, "hactl", "status", "-o", "json") // A single node causes warnings.
			return strings.Contains(status, `"v`+version+`"`)
		})
	}
	run("tar -xf /root/files.tar -C / --skip-old-files")

	run(`rpm --install --nodeps --excludedocs /old/had-` + packageVersion(development) + `-1.*.rpm
		rpm -q --requires had | grep -x systemd
		rpm -q --licensefiles had | grep -x /usr/share/licenses/had/LICENSE
		test -s /usr/share/licenses/had/LICENSE
		test -z "$(find /usr/share/doc/had /usr/share/man/man8/had.8.gz -type f)"
		getent group had-admin
		test "$(systemctl is-active had)" = inactive
		hactl init --cluster rpm --address ` + c.addr(node))
	waitForAgent(development)

	run(`if rpmkeys --checksig /new/*.rpm; then exit 1; fi
		rpmkeys --import /public.asc
		rpmkeys --checksig /new/*.rpm | grep 'signatures OK'
		rpm --upgrade --nodeps /new/*.rpm
		rpm --verify --nodeps had
		test -s /usr/share/doc/had/docs/setup/install.md
		systemctl is-enabled had`)
	waitForAgent(release)

	run(`rpm --erase --nodeps had
		test "$(systemctl is-active had)" = inactive
		test -z "$(ls -d /usr/bin/had /usr/bin/hactl /usr/share/doc/had /usr/share/licenses/had /etc/systemd/system/*.wants/had*)"
		test -s /var/lib/had/identity.json`)
}
