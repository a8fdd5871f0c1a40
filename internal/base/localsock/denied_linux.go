package localsock

import (
	"os"
	"os/user"
	"slices"
	"strconv"
)

// AdviseOnDenial returns what to do if the kernel does not let this process connect to the agent's socket.
func AdviseOnDenial() string {
	var ofAccount []string
	if account, err := user.Current(); err == nil {
		ofAccount, _ = account.GroupIds() // Without the groups, the general advice applies.
	}
	ofProcess, _ := os.Getgroups()

	var hasGroup, getsGroupAtLogin bool
	for _, role := range Roles {
		if id, exists := groupID(Groups[role]); exists {
			hasGroup = hasGroup || int(id) == os.Getegid() || slices.Contains(ofProcess, int(id))
			getsGroupAtLogin = getsGroupAtLogin || slices.Contains(ofAccount, strconv.Itoa(int(id)))
		}
	}
	return adviseOnDenial(hasGroup || os.Geteuid() == 0, getsGroupAtLogin)
}

func adviseOnDenial(isEntitled, getsGroupAtLogin bool) string {
	switch {
	case isEntitled:
		return "this account may use had, so SELinux or AppArmor has probably denied the access. " +
			`See "RHEL, Ubuntu and SELinux" in the manual. If the account's group was created after had had started, restart had`
	case getsGroupAtLogin:
		return "this account has joined a group of had after this process started. Log in again, or restart the service that runs hactl"
	}
	return "run hactl as root, or as a member of the group had-view, had-operator or had-admin"
}
