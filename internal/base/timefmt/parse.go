package timefmt

import (
	"fmt"
	"math"
	"strings"
	"time"
)

// ParseDuration is like time.ParseDuration, but also accepts a leading number of days, as in "7d" or "1d12h". A day
// is 24 hours.
func ParseDuration(s string) (time.Duration, error) {
	number, rest, hasDays := strings.Cut(s, "d")
	if !hasDays {
		return time.ParseDuration(s)
	}
	invalid := fmt.Errorf("invalid duration %q", s)
	if strings.Trim(number, "0123456789.") != "" || strings.ContainsAny(rest, "+-") {
		return 0, invalid
	}
	oneHourPerDay, err := time.ParseDuration(number + "h")
	if err != nil {
		return 0, invalid
	}
	var extra time.Duration
	if rest != "" {
		if extra, err = time.ParseDuration(rest); err != nil {
			return 0, invalid
		}
	}
	if oneHourPerDay > (math.MaxInt64-extra)/24 {
		return 0, invalid
	}
	return 24*oneHourPerDay + extra, nil
}
