package health

import "syscall"

// errno maps POSIX names to the errors that this operating system returns.
var errno = map[string]error{
	"ECONNREFUSED":  syscall.ECONNREFUSED,
	"ECONNRESET":    syscall.ECONNRESET,
	"EHOSTUNREACH":  syscall.EHOSTUNREACH,
	"ETIMEDOUT":     syscall.ETIMEDOUT,
	"ENETUNREACH":   syscall.ENETUNREACH,
	"EMFILE":        syscall.EMFILE,
	"EADDRNOTAVAIL": syscall.EADDRNOTAVAIL,
	"EACCES":        syscall.EACCES,
}
