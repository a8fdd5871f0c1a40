package resources

import (
	"os"
	"path/filepath"
	"testing"
)

func TestUnitNameResolvesAliases(t *testing.T) {
	etc, lib, opt := t.TempDir(), t.TempDir(), t.TempDir()
	old := unitDirs
	unitDirs = []string{etc, lib}
	defer func() { unitDirs = old }()
	for file, target := range map[string]string{
		etc + "/mysql.service": filepath.Join(lib, "mariadb.service"), lib + "/mariadb.service": "",
		etc + "/db.service":      "mysql.service",
		lib + "/autovt@.service": "getty@.service", lib + "/getty@.service": "", etc + "/autovt@tty9.service": "",
		etc + "/linked.service": filepath.Join(opt, "other.service"), opt + "/other.service": "",
		etc + "/masked.service":   os.DevNull,
		lib + "/shadowed.service": "mariadb.service", etc + "/shadowed.service": "",
		etc + "/circle.service": "circle.service",
	} {
		var err error
		if target == "" {
			err = os.WriteFile(file, nil, 0o644)
		} else {
			err = os.Symlink(target, file)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for name, want := range map[string]string{
		"mysql": "mariadb.service", "mysql.service": "mariadb.service", "mariadb": "mariadb.service", "db": "mariadb.service",
		"autovt@tty1": "getty@tty1.service", "autovt@tty9": "autovt@tty9.service", "getty@a.b": "getty@a.b.service",
		"linked": "linked.service", "masked": "masked.service", "shadowed": "shadowed.service", "none": "none.service",
		"x.scope": "x.scope",
		"circle":  "circle.service",
	} {
		if got := UnitName(name); got != want {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
	}
}
