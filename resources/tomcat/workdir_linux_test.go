package tomcat

import (
	"os"
	"testing"

	"hacluster/internal/app/installation"
)

// allowWriting does nothing, because Linux needs no self-test.
func allowWriting(*testing.T) {}

func TestApplicationCannotDirectRootToAnotherWorkDirectory(t *testing.T) {
	elsewhere := t.TempDir()
	spec := newInstallation(t, `mkdir work; cd webapps/app; touch `+elsewhere+`/SESSIONS.ser
echo '<Context workDir="`+elsewhere+`"><Manager pathname="SESSIONS.ser"/></Context>' >META-INF/context.xml`)
	found := FindSessions(installation.Describe(initScript, spec))

	err := found.Files.Remove()
	if left, _ := os.ReadDir(elsewhere); err != nil || len(left) != 1 || found.Storage != installation.StorageLocal {
		t.Errorf("remaining files: %v, storage: %d, error: %v", left, found.Storage, err)
	}
}
