package watchdog

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Flags in watchdog_info.options, from include/uapi/linux/watchdog.h.
const (
	wdiofSetTimeout = 0x0080
	wdiofMagicClose = 0x0100
)

// watchdogInfo mirrors the kernel's struct watchdog_info.
type watchdogInfo struct {
	options  uint32
	firmware uint32
	identity [32]byte
}

// syscalls is the kernel interface of a watchdog.
type syscalls interface {
	open(path string) (fd int, err error)
	ioctl(fd int, request uint, arg unsafe.Pointer) error
	write(fd int, p []byte) error
	close(fd int) error
	// hasNoWayOut reads the nowayout setting, which no ioctl reports.
	hasNoWayOut(fd int) bool
}

// kernel is the implementation that Open uses. Tests replace it.
var kernel syscalls = linuxSyscalls{}

type linuxSyscalls struct{}

func (linuxSyscalls) open(path string) (int, error) {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err == nil && st.Mode&unix.S_IFMT != unix.S_IFCHR {
		// Disarming would overwrite the first byte of a file or disk.
		return -1, errors.New("the file is not a character device")
	}
	// O_NONBLOCK keeps a device of another kind from blocking the start of had.
	return retryEINTR(func() (int, error) { return unix.Open(path, unix.O_WRONLY|unix.O_CLOEXEC|unix.O_NONBLOCK, 0) })
}

func (linuxSyscalls) ioctl(fd int, request uint, arg unsafe.Pointer) error {
	_, err := retryEINTR(func() (int, error) {
		_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), uintptr(request), uintptr(arg))
		if errno != 0 {
			return 0, errno
		}
		return 0, nil
	})
	return err
}

func (linuxSyscalls) write(fd int, p []byte) error {
	_, err := retryEINTR(func() (int, error) { return unix.Write(fd, p) })
	return err
}

func (linuxSyscalls) close(fd int) error { return unix.Close(fd) }

// hasNoWayOut reports whether the kernel will refuse to disarm the device. It returns false if that is
// unknown.
func (linuxSyscalls) hasNoWayOut(fd int) bool {
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return false
	}
	// The legacy /dev/watchdog (10:130) is an alias for watchdog0.
	dir := fmt.Sprintf("/sys/dev/char/%d:%d", unix.Major(st.Rdev), unix.Minor(st.Rdev))
	if unix.Major(st.Rdev) == 10 && unix.Minor(st.Rdev) == 130 {
		dir = "/sys/class/watchdog/watchdog0"
	}
	text, err := os.ReadFile(filepath.Join(dir, "nowayout"))
	return err == nil && strings.TrimSpace(string(text)) == "1"
}

func retryEINTR(f func() (int, error)) (int, error) {
	for {
		n, err := f()
		if !errors.Is(err, unix.EINTR) {
			return n, err
		}
	}
}

// Device is an open, armed watchdog device. Feed and Disarm may be called concurrently.
type Device struct {
	sys  syscalls
	path string
	info Info

	mu sync.Mutex
	fd int // -1 once closed
}

// Open arms a watchdog device with the timeout, rounded up to whole seconds. From then on the machine is
// reset if the device is not fed for Info().Timeout. If the setup fails, Open disarms the device again. The
// error wraps EBUSY if another process, such as systemd, has the device open.
func Open(path string, timeout time.Duration) (*Device, error) {
	return openWatchdog(kernel, path, timeout)
}

func openWatchdog(sys syscalls, path string, timeout time.Duration) (*Device, error) {
	if err := checkTimeout(timeout); err != nil {
		return nil, err
	}
	fd, err := sys.open(path)
	if err != nil {
		return nil, fmt.Errorf("opening the watchdog %s: %w", path, err)
	}
	w := &Device{sys: sys, path: path, fd: fd}
	if err := w.setUp(timeout); err != nil {
		return nil, errors.Join(fmt.Errorf("setting up the watchdog %s: %w", path, err), w.Disarm())
	}
	return w, nil
}

// checkTimeout rejects a timeout that is out of range. The timeout may exceed the takeover wait, because no
// takeover waits for a reset (see DESIGN.md in package supervisor).
func checkTimeout(timeout time.Duration) error {
	if timeout < time.Second || timeout > MaxTimeout {
		return fmt.Errorf("watchdog timeout %v is not between 1s and %v", timeout, MaxTimeout)
	}
	return nil
}

// setUp reads the driver's capabilities, sets the timeout, and reads back the effective timeout.
func (d *Device) setUp(timeout time.Duration) error {
	var info watchdogInfo
	if err := d.sys.ioctl(d.fd, unix.WDIOC_GETSUPPORT, unsafe.Pointer(&info)); err != nil {
		return fmt.Errorf("querying the supported features (WDIOC_GETSUPPORT): %w", err)
	}
	identity, _, _ := bytes.Cut(info.identity[:], []byte{0})
	d.info = Info{Identity: string(bytes.ToValidUTF8(identity, []byte("?"))),
		MagicClose: info.options&wdiofMagicClose != 0,
		NoWayOut:   d.sys.hasNoWayOut(d.fd)}
	seconds := int32((timeout + time.Second - 1) / time.Second)
	if info.options&wdiofSetTimeout != 0 {
		if err := d.sys.ioctl(d.fd, unix.WDIOC_SETTIMEOUT, unsafe.Pointer(&seconds)); err != nil {
			return fmt.Errorf("setting the timeout to %d s (WDIOC_SETTIMEOUT): %w", seconds, err)
		}
	}
	var actual int32
	switch err := d.sys.ioctl(d.fd, unix.WDIOC_GETTIMEOUT, unsafe.Pointer(&actual)); {
	case err != nil:
		return fmt.Errorf("reading the timeout back (WDIOC_GETTIMEOUT): %w", err)
	case actual <= 0:
		return fmt.Errorf("the device reports a timeout of %d s", actual)
	}
	d.info.Timeout = time.Duration(actual) * time.Second
	return d.Feed()
}

// Path returns the path of the device file.
func (d *Device) Path() string { return d.path }

// Info returns the effective settings of the device.
func (d *Device) Info() Info { return d.info }

// Feed restarts the timer. After Disarm or Close, the error wraps os.ErrClosed.
func (d *Device) Feed() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.fd < 0 {
		return fmt.Errorf("feeding the watchdog: %w", os.ErrClosed)
	}
	var dummy int32
	err := d.sys.ioctl(d.fd, unix.WDIOC_KEEPALIVE, unsafe.Pointer(&dummy))
	if errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.ENOTTY) {
		err = d.sys.write(d.fd, []byte{0}) // Drivers without the ioctl are fed by a write.
	}
	if err != nil {
		return fmt.Errorf("feeding the watchdog: %w", err)
	}
	return nil
}

// Disarm stops the timer and closes the device. The error wraps ErrStaysArmed if the kernel will reset the
// machine anyway.
func (d *Device) Disarm() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.fd < 0 {
		return nil
	}
	var errs []error
	// Writing 'V' makes the following close stop the timer ("magic close").
	if err := d.sys.write(d.fd, []byte{'V'}); err != nil {
		errs = append(errs, fmt.Errorf("disarming the watchdog: %w", err))
	}
	if d.info.NoWayOut {
		errs = append(errs, ErrStaysArmed)
	}
	return errors.Join(append(errs, d.closeLocked())...)
}

// Close closes the device and leaves it armed, as a crash would. The machine is reset at the timeout unless
// another process opens and feeds the device first.
func (d *Device) Close() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.fd < 0 {
		return nil
	}
	return d.closeLocked()
}

func (d *Device) closeLocked() error {
	fd := d.fd
	d.fd = -1
	if err := d.sys.close(fd); err != nil {
		return fmt.Errorf("closing the watchdog: %w", err)
	}
	return nil
}
