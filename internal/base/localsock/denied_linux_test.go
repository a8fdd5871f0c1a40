package localsock

import (
	"os"
	"strings"
	"testing"
)

func TestOnlyAnAccountWithoutAGroupIsToldToJoinOne(t *testing.T) {
	for advice, wantsGroup := range map[string]bool{adviseOnDenial(false, false): true, adviseOnDenial(false, true): false,
		adviseOnDenial(true, true): false} {
		if strings.Contains(advice, Groups[Viewer]) != wantsGroup {
			t.Errorf("the advice is %q", advice)
		}
	}
	if advice := AdviseOnDenial(); os.Geteuid() == 0 && !strings.Contains(advice, "SELinux") {
		t.Errorf("root gets the advice %q", advice)
	}
}
