package tomcat

import (
	"os/exec"
	"testing"
	"time"

	"hacluster/resources"
)

func TestFindCatalinaBaseBelowWrapper(t *testing.T) {
	wrapper := exec.Command("sh", "-c", `sh -c "read end; :" java -Dcatalina.base=/srv/idm; :`)
	end, err := wrapper.StdinPipe()
	if err == nil {
		err = wrapper.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	defer func() { end.Close(); _ = wrapper.Wait() }()
	base := ""
	for begun := time.Now(); base == "" && time.Since(begun) < 10*time.Second; time.Sleep(10 * time.Millisecond) {
		base, _, _ = findCatalinaBase("", resources.Status{PID: wrapper.Process.Pid})
	}
	if base != "/srv/idm" {
		t.Errorf("got %q", base)
	}
}
