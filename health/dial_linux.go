package health

import "syscall"

// peerErrors are reported by the peer or by the network on the way to it. EHOSTUNREACH counts: the neighbour was
// searched (ARP, ND) and nobody answered.
var peerErrors = []error{syscall.ECONNREFUSED, syscall.ECONNRESET, syscall.ECONNABORTED, syscall.EHOSTUNREACH,
	syscall.EHOSTDOWN, syscall.EPIPE}

// timeoutErrors mean that nobody answered.
var timeoutErrors = []error{syscall.ETIMEDOUT}

// localErrors are shortages and prohibitions of this node: the request was never sent.
var localErrors = []error{
	syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM, syscall.EADDRNOTAVAIL, syscall.EACCES,
	syscall.EPERM, syscall.ENETUNREACH, syscall.ENETDOWN, syscall.EAFNOSUPPORT, syscall.EINVAL,
}
