package watchdog

import (
	"errors"
	"fmt"
	"syscall"
	"time"
)

// busyTimeout is how long to wait for a busy device. An executor or the previous supervisor closes it soon.
const busyTimeout = 3 * time.Second

// OpenWithMode arms the watchdog as mode specifies.
//
// With Off it returns no device. With Auto it returns either a device or the reason why none can be used.
// With Required it returns either a device or an error, and rejects a device that is disarmed when the
// feeding process dies.
func OpenWithMode(mode Mode, device string, timeout time.Duration) (w *Device, unusedReason string, err error) {
	if mode == Off {
		return nil, "", nil
	}
	for end := time.Now().Add(busyTimeout); ; time.Sleep(50 * time.Millisecond) {
		w, err = Open(device, timeout)
		if !errors.Is(err, syscall.EBUSY) || time.Now().After(end) {
			break
		}
	}
	switch {
	case errors.Is(err, syscall.EBUSY):
		err = fmt.Errorf("%w: another program feeds it, systemd for one (RuntimeWatchdogSec= in system.conf)", err)
	case err == nil && mode == Required && !w.Info().StaysArmedAfterCrash():
		err = errors.Join(fmt.Errorf("watchdog %s (%s): its driver has no magic close: it is disarmed when the process "+
			"that feeds it dies", device, w.Info().Identity), w.Disarm())
	}
	if err != nil && mode != Required {
		return nil, err.Error(), nil
	}
	if err != nil {
		return nil, "", err
	}
	return w, "", nil
}
