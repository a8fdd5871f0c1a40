package main

// Clients of an owner that is lost are notified by the new one: packages vip/conns and internal/agent/address.

var tickleMutants = []mutation{
	{"tickle-from-anywhere", "tickle ACKs can be sent from a VIP that the node does not hold",
		"if err == nil {\nunix.SetsockoptInt(t.fd, unix.SOL_IP, unix.IP_TRANSPARENT, 1)\nerr = unix.Bind(t.fd, bindAddr)\n}",
		tests("vip/conns", "TestTickleRequiresHeldAddress")},
	{"tickle-unleased", "tickle ACKs are sent without a lease",
		"if end, ok := t.cfg.Leases.Expiry(t.cfg.Spec.Group); !ok || end.IsZero() {",
		tests("internal/agent/address", "TestTicklesStopWhenVIPIsNotHeld")},
	{"tickle-unheld", "tickle ACKs are sent from a VIP that is removed or filtered",
		"if err == nil && !present && !passes {",
		tests("internal/agent/address", "TestTicklesStopWhenVIPIsNotHeld")},
	{"tickle-on-and-on", "tickle ACKs are sent after the VIP was released",
		"if ctx.Err() != nil && false {",
		tests("internal/agent/address", "TestTicklesStopWhenVIPIsNotHeld")},
}
