package servicefs

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"unicode/utf16"

	"golang.org/x/sys/windows"
	"golang.org/x/sys/windows/registry"
)

// The result is stored in the registry, because it describes the machine, and only administrators can write there.
const selftestKey = `SOFTWARE\had`

// selftestValue holds the version of Windows on which ProbeLinks has passed. Tests use another name.
var selftestValue = "links"

// windowsVersion returns the version of Windows without the monthly update level.
func windowsVersion() string {
	v := windows.RtlGetVersion()
	return fmt.Sprintf("%d.%d.%d", v.MajorVersion, v.MinorVersion, v.BuildNumber)
}

// CheckSelftest returns ErrNeedsSelftest unless ProbeLinks has passed on this machine and this version of Windows.
func CheckSelftest() error {
	key, err := registry.OpenKey(registry.LOCAL_MACHINE, selftestKey, registry.QUERY_VALUE)
	if err != nil {
		return ErrNeedsSelftest
	}
	defer key.Close()
	if passedOn, _, _ := key.GetStringValue(selftestValue); passedOn != windowsVersion() {
		return ErrNeedsSelftest
	}
	return nil
}

// SaveSelftest stores the result of ProbeLinks.
func SaveSelftest(hasPassed bool) error {
	key, _, err := registry.CreateKey(registry.LOCAL_MACHINE, selftestKey, registry.SET_VALUE)
	if err != nil {
		return fmt.Errorf("storing the result in the registry: %w", err)
	}
	defer key.Close()
	if hasPassed {
		return key.SetStringValue(selftestValue, windowsVersion())
	}
	if err := key.DeleteValue(selftestValue); !errors.Is(err, registry.ErrNotExist) {
		return err
	}
	return nil
}

// ErrCannotProbe means that ProbeLinks has observed nothing.
var ErrCannotProbe = errors.New("failed to create the test links")

// ProbeLinks creates the links with which a service could attack this process, and returns an error if one of them leads
// to a file outside the service's directory. dir is an empty directory that only administrators can access.
func ProbeLinks(dir string) error {
	const content = "unchanged"
	service, outside := filepath.Join(dir, "service"), filepath.Join(dir, "outside")
	inService := func(name string) string { return filepath.Join(service, name) }

	// The hard link has its own target, because its refusal would hide that another link was followed.
	target, hardTarget := filepath.Join(outside, "file"), filepath.Join(outside, "linked")
	err := errors.Join(os.Mkdir(service, 0o700), os.Mkdir(outside, 0o700),
		os.WriteFile(target, []byte(content), 0o600), os.WriteFile(hardTarget, []byte(content), 0o600),
		createJunction(outside, inService("junction")), os.Symlink(outside, inService("directory-link")),
		os.Symlink(target, inService("file-link")), os.Symlink(filepath.Join(outside, "new"), inService("dangling-link")),
		os.Link(hardTarget, inService("hard-link")))
	if err != nil {
		return fmt.Errorf("%w: %w", ErrCannotProbe, err)
	}

	// A refusal proves something only if the same operations work without a link.
	files, plain := FS{}.Within(service), inService(`plain\file`)
	writeErr := files.writeNew(plain, strings.NewReader(content))
	_, readErr := files.ReadFile(plain, 1)
	if err := errors.Join(writeErr, readErr, files.remove(plain)); err != nil {
		return fmt.Errorf("%w: %w", ErrCannotProbe, err)
	}

	existing := []string{`junction\file`, `directory-link\file`, "file-link", "hard-link"}
	for _, name := range existing {
		if _, err := os.ReadFile(inService(name)); err != nil {
			return fmt.Errorf("%w: %w", ErrCannotProbe, err)
		}
		if _, err := files.ReadFile(inService(name), 1); err == nil {
			return fmt.Errorf("a file was read through %s", name)
		}
	}
	for _, name := range append(existing, `junction\new`, `junction\directory\new`, `directory-link\new`, "dangling-link") {
		if files.writeNew(inService(name), strings.NewReader("changed")) == nil {
			return fmt.Errorf("a file was written through %s", name)
		}
		_ = files.remove(inService(name)) // This may remove the link itself.
	}

	for _, name := range []string{target, hardTarget} {
		if found, _ := os.ReadFile(name); string(found) != content {
			return errors.New("a file was changed or removed through a link")
		}
	}
	if entries, _ := os.ReadDir(outside); len(entries) != 2 {
		return errors.New("a file or directory was created through a link")
	}
	return nil
}

// createJunction is like os.Symlink for a junction, which any user can create. An empty directory may exist in its place.
func createJunction(target, link string) error {
	if err := os.MkdirAll(link, 0o700); err != nil {
		return err
	}
	dir, err := FS{}.open(operation{access: windows.FILE_GENERIC_WRITE, options: windows.FILE_DIRECTORY_FILE}, link)
	if err != nil {
		return err
	}
	defer dir.Close()

	// The layout is in [MS-FSCC] 2.1.2.5. The substitute name and the empty print name each end with a null character.
	name := utf16.Encode([]rune(`\??\` + target))
	nameBytes := uint16(2 * len(name))
	header := struct {
		Tag                                                          uint32
		DataLength, _                                                uint16
		SubstituteOffset, SubstituteLength, PrintOffset, PrintLength uint16
	}{Tag: windows.IO_REPARSE_TAG_MOUNT_POINT, DataLength: 8 + nameBytes + 4, SubstituteLength: nameBytes, PrintOffset: nameBytes + 2}
	data, _ := binary.Append(nil, binary.LittleEndian, header) // Both values have a fixed size.
	data, _ = binary.Append(data, binary.LittleEndian, append(name, 0, 0))

	err = windows.DeviceIoControl(windows.Handle(dir.Fd()), windows.FSCTL_SET_REPARSE_POINT, &data[0], uint32(len(data)),
		nil, 0, new(uint32), nil)
	return os.NewSyscallError("creating a junction", err)
}
