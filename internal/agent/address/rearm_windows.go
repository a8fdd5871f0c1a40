package address

import "time"

// minRenewalGain is longer than on Linux: Windows informs every program that watches addresses about each arming.
const minRenewalGain = 250 * time.Millisecond
