package vip

import (
	"cmp"
	"fmt"
	"io/fs"
	"strings"
)

// removers lists network managers that are known to remove addresses they did not add.
var removers = []struct {
	running string // a path, relative to the root, that exists while the program runs
	name    string
	setting string // the remedy; %s is the interface
}{
	{"run/systemd/netif/state", "systemd-networkd",
		"set KeepConfiguration=static under [Network] in the .network file of %s (systemd.network(5), systemd 243 or newer)"},
	{"run/NetworkManager", "NetworkManager", "configure %[1]s with a fixed profile that is not reapplied by scripts, " +
		"or set unmanaged-devices=interface-name:%[1]s under [keyfile] (NetworkManager.conf(5))"},
	{"run/connman", "ConnMan", "add %s to NetworkInterfaceBlacklist (connman.conf(5))"},
	{"run/dhcpcd", "dhcpcd", "add \"denyinterfaces %s\" (dhcpcd.conf(5)) if the interface has a static address"},
}

// DescribeRemovers returns a log hint that names the running programs that may have removed a VIP, and how to
// configure them. root is the host's file system, normally os.DirFS("/").
func DescribeRemovers(root fs.FS, ifname string) string {
	var found []string
	for _, r := range removers {
		if _, err := fs.Stat(root, r.running); err == nil {
			found = append(found, r.name+" is running on this node and removes addresses that it did not configure: "+
				fmt.Sprintf(r.setting, cmp.Or(ifname, "the interface")))
		}
	}
	return cmp.Or(strings.Join(found, "; "),
		"no network manager that is known to remove addresses is running on this node: check for scripts or manual "+
			"changes")
}
