package health

import "golang.org/x/sys/windows"

// errno maps POSIX names to the errors that this operating system returns.
var errno = map[string]error{
	"ECONNREFUSED":  windows.WSAECONNREFUSED,
	"ECONNRESET":    windows.WSAECONNRESET,
	"EHOSTUNREACH":  windows.WSAEHOSTUNREACH,
	"ETIMEDOUT":     windows.WSAETIMEDOUT,
	"ENETUNREACH":   windows.WSAENETUNREACH,
	"EMFILE":        windows.WSAEMFILE,
	"EADDRNOTAVAIL": windows.WSAEADDRNOTAVAIL,
	"EACCES":        windows.WSAEACCES,
}
