package vip

import (
	"cmp"
	"fmt"
	"io/fs"
	"strings"
)

// removers lists programs that are known to remove addresses that they did not add, with a file that exists while the
// program runs.
var removers = []struct {
	running string // below the root of the file system
	name    string
	setting string // %s is the interface
}{
	{"run/systemd/netif/state", "systemd-networkd",
		"set KeepConfiguration=static under [Network] in the .network file of %s (systemd.network(5), systemd 243 or newer)"},
	{"run/NetworkManager", "NetworkManager", "configure %[1]s with a fixed profile that is not reapplied by scripts, " +
		"or set unmanaged-devices=interface-name:%[1]s under [keyfile] (NetworkManager.conf(5))"},
	{"run/connman", "ConnMan", "add %s to NetworkInterfaceBlacklist (connman.conf(5))"},
	{"run/dhcpcd", "dhcpcd", "add \"denyinterfaces %s\" (dhcpcd.conf(5)) where the interface has a fixed address"},
}

// DescribeRemovers names the programs on this host that usually remove addresses that they did not add, and what to change, in
// one sentence for the log. root is the file system of the host: os.DirFS("/").
func DescribeRemovers(root fs.FS, ifname string) string {
	var found []string
	for _, r := range removers {
		if _, err := fs.Stat(root, r.running); err == nil {
			found = append(found, r.name+" runs here and removes addresses it does not know: "+
				fmt.Sprintf(r.setting, cmp.Or(ifname, "the interface")))
		}
	}
	return cmp.Or(strings.Join(found, "; "),
		"no program known to remove foreign addresses runs here: look for an administrator or a script")
}
