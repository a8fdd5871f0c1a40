package catalog

var VIPUnresolved = incidentKind(Kind{
	Code: "vip-unresolved", EventID: 2110, Severity: Warning, Category: CategorySystem,
	Description: "After each move of a group, another member sends an ARP request (IPv4) or a neighbor solicitation " +
		"(IPv6) for each virtual IP. The owner has the virtual IP, but its reply has not arrived for 35 seconds. " +
		"Clients in the same network probably cannot reach the owner either. The group does not move because of this " +
		"incident.",
	Summary:  "virtual IP {address} of group {group} does not resolve to its owner {owner}",
	Resolved: "virtual IP {address} of group {group} no longer fails to resolve to its owner",
	Cause:    "Node {node} has requested the MAC address of {address}, and {owner} has not replied.[ The reply came from {mac}.]",
	Remedy: "Check that {node} and {owner} are in the same VLAN. In the switch or hypervisor, turn off proxy ARP, ARP " +
		"suppression and address spoofing protection for {address}. Check that no other machine has the address.",
})

var VIPDuplicateDetected = incidentKind(Kind{
	Code: "vip-duplicate-detected", EventID: 2111, Severity: Warning, Category: CategoryConflict,
	Description: "Windows disables a new address if another device sends a packet for that address within about three " +
		"seconds. The owner adds the virtual IP again immediately. Connections that were opened in these seconds may " +
		"be reset.",
	Summary:  "Windows on {node} has disabled virtual IP {address} of group {group} as a duplicate",
	Resolved: "Windows on {node} no longer reports virtual IP {address} of group {group} as a duplicate",
	Cause:    "Another device sent a packet for {address} during duplicate address detection.",
	Remedy: "On {node}, find the MAC address of the device in event 4199 of the System log. If the device is a switch, " +
		"delay or turn off its IP device tracking probes. Otherwise remove {address} from the device.",
	ResolveAfter: recheckTime,
})

var VIPDADDisabled = incidentKind(Kind{
	Code: "vip-dad-disabled", EventID: 2112, Severity: Info, Category: CategorySystem,
	Description: "Duplicate address detection is turned off on a Windows member, for example by the registry value " +
		"ArpRetryCount. Windows may then send no gratuitous ARP for a new address, and some routers and switches " +
		"learn the new owner only from gratuitous ARP.",
	Summary:  "clients may be slow to find virtual IP {address} after a move to {node}",
	Resolved: "duplicate address detection for virtual IP {address} is no longer turned off on {node}",
	Cause:    "DadTransmits is 0 on interface {interface} of {node}, so Windows may send no gratuitous ARP.",
	Remedy: "On {node}, run `Set-NetIPInterface -InterfaceAlias '{interface}' -AddressFamily IPv4 -DadTransmits 3`, " +
		"and delete the registry value ArpRetryCount if it exists. If you need the current setting, test a switchover " +
		"from a client behind a router.",
	ResolveAfter: recheckTime,
})
