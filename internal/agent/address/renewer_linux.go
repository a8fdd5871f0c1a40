package address

import "time"

// minRenewalGain is the smallest extension of a lifetime that is worth the system calls of a renewal.
const minRenewalGain = 50 * time.Millisecond
