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
	// Both count 100 ns units since boot. Only the first one counts on in suspend.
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

// bootKey is a volatile key of the registry, which Windows keeps until the machine stops.
const bootKey = `SOFTWARE\had-boot`

// BootID names this boot of the machine; empty when it cannot be told. It is the time at which the first process of had
// made the key.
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

// openVolatileKey opens a key of this machine, and makes it if it is not there. registry.CreateKey makes only keys that
// survive a boot.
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

// StartID identifies the newest start of this machine.
func StartID() string { return BootID() }
