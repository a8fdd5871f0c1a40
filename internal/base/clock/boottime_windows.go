package clock

import (
	"errors"
	"fmt"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"
	"golang.org/x/sys/windows/registry"
)

var (
	realtime = windows.NewLazySystemDLL("api-ms-win-core-realtime-l1-1-1.dll")
	// Both functions return the time since boot in units of 100 ns. Only the first includes suspend.
	queryInterruptTimePrecise         = realtime.NewProc("QueryInterruptTimePrecise")
	queryUnbiasedInterruptTimePrecise = realtime.NewProc("QueryUnbiasedInterruptTimePrecise")

	regCreateKeyEx = windows.NewLazySystemDLL("advapi32.dll").NewProc("RegCreateKeyExW")
)

func readBootClock() time.Duration { return readClock(queryInterruptTimePrecise) }

func readMonotonicClock() time.Duration { return readClock(queryUnbiasedInterruptTimePrecise) }

func readClock(clock *windows.LazyProc) time.Duration {
	var t uint64
	clock.Call(uintptr(unsafe.Pointer(&t)))
	return time.Duration(t * 100)
}

// bootKey is a volatile registry key, which Windows discards at shutdown.
const bootKey = `SOFTWARE\had-boot`

// BootID returns an ID that changes with each boot, or "" if it is unavailable. The ID is the time at which
// the first had process after boot created bootKey.
var BootID = sync.OnceValue(func() string {
	k, err := openVolatileKey(bootKey)
	if err != nil {
		return ""
	}
	defer k.Close()
	info, err := k.Stat()
	if err != nil {
		return ""
	}
	return fmt.Sprintf("%016x", info.ModTime().UnixNano())
})

// openVolatileKey opens or creates a volatile key under HKEY_LOCAL_MACHINE. registry.CreateKey can only
// create persistent keys.
func openVolatileKey(path string) (registry.Key, error) {
	const volatile = 1 // REG_OPTION_VOLATILE
	name, err := windows.UTF16PtrFromString(path)
	if err != nil {
		return 0, err
	}
	var k registry.Key
	code, _, _ := regCreateKeyEx.Call(uintptr(registry.LOCAL_MACHINE), uintptr(unsafe.Pointer(name)), 0, 0, volatile,
		registry.QUERY_VALUE, 0, uintptr(unsafe.Pointer(&k)), 0)
	if code != 0 {
		return 0, errors.Join(errors.New("opening "+path), windows.Errno(code))
	}
	return k, nil
}

// StartID returns an ID that changes each time this machine starts.
func StartID() string { return BootID() }
