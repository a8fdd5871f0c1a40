package text

import "testing"

func TestInstallPackageCommand(t *testing.T) {
	for version, want := range map[string]string{
		"v1.1.0":                          "apt install ./had_1.1.0_*.deb",
		"v1.1.0-dev.20270101120000.dirty": "apt install ./had_1.1.0~dev.20270101120000.dirty_*.deb",
		"v1.1.0-rc.1":                     "apt install ./had_1.1.0~rc.1_*.deb",
		"318224d+":                        "",
	} {
		if got := InstallPackageCommand(version, false); got != want {
			t.Errorf("%s: %q, want %q", version, got, want)
		}
	}
}
