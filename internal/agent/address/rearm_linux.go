package address

import "time"

// minRenewalGain is the least gain in lifetime that is worth the system calls of another arming.
const minRenewalGain = 50 * time.Millisecond
