//go:build integration

package e2e

import (
	"fmt"
	"net/http"
	"strings"

	"hacluster/test/lab"
)

// shopUploadDir is where the shop stores uploads, if shopOptions.Uploads is set.
const shopUploadDir = "/srv/uploads"

// An uploadStorage says what is behind shopUploadDir.
type uploadStorage int

const (
	uploadsNone   uploadStorage = iota
	uploadsLocal                // Each member has its own directory.
	uploadsShared               // Both members mount shopSite.share there.
)

// prepareUploads creates the upload directory and lets the service write to it. It tells the cluster nothing.
func (s *shopSite) prepareUploads() {
	for _, node := range members {
		s.prepareUploadDir(node, s.Layout.Unit)
	}
	if s.Uploads == uploadsShared {
		s.share = s.mountNewShare("uploads", shopUploadDir, "tomcat")
	}
}

func (s *tomcatSite) prepareUploadDir(node, unit string) {
	dropIn := fmt.Sprintf("/etc/systemd/system/%s.service.d/uploads.conf", unit)
	s.must(s.System(node).WriteFile(dropIn, []byte("[Service]\nReadWritePaths="+shopUploadDir+"\n"), 0o644))
	s.runScript(node, "install -d -o tomcat -g tomcat "+shopUploadDir+" && systemctl daemon-reload")
}

// mountNewShare mounts an empty share on both members, and gives it to a user.
func (f *fixture) mountNewShare(name, mountPoint, user string) lab.Share {
	f.t.Helper()
	share, err := f.Lab.NewShare(name)
	f.must(err)
	for _, node := range members {
		f.must(f.System(node).MountShare(f.ctx, share, mountPoint))
	}
	f.runCommand(members[0], "chown", user+":", mountPoint)
	return share
}

// upload stores a file through the virtual IP. Its content is its name.
func (s *shopSite) upload(name string) error {
	_, err := s.newBrowser().send(http.MethodPut, s.url()+"upload?"+name, "text/plain", strings.NewReader(name))
	return err
}

// download returns an error unless a client gets the file that upload has stored.
func (s *shopSite) download(name string) error {
	content, err := s.newBrowser().get(s.url() + "upload?" + name)
	if err == nil && content != name {
		return fmt.Errorf("the upload %s contains %q", name, content)
	}
	return err
}
