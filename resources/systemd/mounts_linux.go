package systemd

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	sdunit "github.com/coreos/go-systemd/v22/unit"

	"hacluster/internal/base/servicefs"
	"hacluster/resources"
)

func mountUnit(point string) string { return sdunit.UnitNamePathEscape(point) + ".mount" }

// IsMountConfigured reports whether an administrator has set up a mount point, in a mount unit or in the /etc/fstab that
// systemd has last read. The units of the distribution, such as tmp.mount, do not count, because they may be unused.
func IsMountConfigured(point string) bool {
	return slices.ContainsFunc([]string{"/etc/systemd/system", runtimeUnitDir, "/run/systemd/generator"}, func(dir string) bool {
		info, err := os.Stat(filepath.Join(dir, mountUnit(point)))
		return err == nil && info.Mode().IsRegular() // A masked unit is a link to /dev/null.
	})
}

// Mount starts the unit of a mount point and waits for the result. It does not cancel an unmount, as during a shutdown.
func Mount(ctx context.Context, point string) error {
	conn, err := Connect(ctx)
	if err != nil {
		return err
	}
	d := ForUnit(mountUnit(point), resources.Spec{}, slog.New(slog.DiscardHandler))
	return d.runJob(ctx, "fail", conn.StartUnitContext, func(p unitProps) bool { return p.ActiveState == "active" })
}

const mountDropInText = "# Written by had. Services use this mount until the cluster has moved them.\n[Unit]\nBefore=" + agentSlice + "\n"

// KeepMountedForAgent makes the next shutdown of the machine unmount a file system only after the agent has stopped.
// It does nothing on a machine without systemd.
func KeepMountedForAgent(ctx context.Context, point string) error {
	conn, p, err := showUnit(ctx, mountUnit(point))
	if errors.Is(err, ErrNoSystemd) {
		return nil
	}
	if err != nil || p.LoadState != "loaded" || slices.Contains(p.Before, agentSlice) || p.startsAfterAgent() {
		return err
	}

	manageMu.Lock()
	defer manageMu.Unlock()
	if text, _ := os.ReadFile(dropInPath(p.ID)); string(text) == mountDropInText {
		return nil // Another reload would have no effect either.
	}
	if err := createDropIn(p.ID, mountDropInText); err != nil {
		return err
	}
	return reload(ctx, conn)
}

// DescribeWriteAccess returns the user of a unit, and the setting that would keep its next run from writing to dir, or "".
// resolve follows the symbolic links in the paths of the settings.
func DescribeWriteAccess(ctx context.Context, unit, dir string,
	resolve func(string) string) (user servicefs.User, restriction string, err error) {
	unit = resources.UnitName(unit)
	if !strings.HasSuffix(unit, ".service") {
		return user, "", nil
	}
	conn, err := Connect(ctx)
	if err != nil {
		return user, "", err
	}
	service, err := conn.GetUnitTypePropertiesContext(ctx, unit, "Service")
	if err != nil {
		return user, "", err
	}

	start := parseStartSettings(nil, service)
	if !start.HasOwnFileSet {
		restriction = findWriteRestriction(service, dir, resolve)
	}
	return servicefs.User{Name: start.User, Groups: start.Groups}, restriction, nil
}

// findWriteRestriction applies the sandbox settings of systemd.exec(5) to dir. The setting with the longest path decides.
func findWriteRestriction(service map[string]any, dir string, resolve func(string) string) (restriction string) {
	longest := -1
	apply := func(setting string, paths ...string) {
		for _, path := range paths {
			path = strings.TrimSuffix(resolve(filepath.Clean(strings.TrimLeft(path, "-+"))), "/")
			if strings.HasPrefix(dir+"/", path+"/") && len(path) >= longest {
				restriction, longest = setting, len(path)
			}
		}
	}
	list := func(key string) []string {
		paths, _ := service[key].([]string)
		return paths
	}

	switch service["ProtectSystem"] {
	case "strict":
		apply("ProtectSystem=strict", "/")
		apply("", "/home", "/root", "/run/user") // They are left to ProtectHome=.
	case "full":
		apply("ProtectSystem=full", "/usr", "/boot", "/etc")
	case "yes":
		apply("ProtectSystem=yes", "/usr", "/boot")
	}
	if mode, _ := service["ProtectHome"].(string); mode != "" && mode != "no" {
		apply("ProtectHome="+mode, "/home", "/root", "/run/user")
	}

	apply("", list("ReadWritePaths")...)
	for key, parent := range map[string]string{"StateDirectory": "/var/lib", "CacheDirectory": "/var/cache",
		"LogsDirectory": "/var/log", "RuntimeDirectory": "/run", "ConfigurationDirectory": "/etc"} {
		for _, name := range list(key) {
			apply("", filepath.Join(parent, name))
		}
	}

	apply("ReadOnlyPaths=", list("ReadOnlyPaths")...)
	apply("InaccessiblePaths=", list("InaccessiblePaths")...)
	return restriction
}
