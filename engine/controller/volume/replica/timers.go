package replica

import "time"

// Condition names something that lasts on a machine.
type Condition struct{ Machine, Kind string }

// age notes that a condition holds, and returns for how long it has.
func (k *decider) age(c Condition) time.Duration {
	since, known := k.Since[c]
	if !known {
		since = k.Now
	}
	if k.Lasting == nil {
		k.Lasting = map[Condition]time.Time{}
	}
	k.Lasting[c] = since
	return k.Now.Sub(since)
}

// hasLasted says whether a condition has held for some time. If not, it asks for a decision then.
func (k *decider) hasLasted(c Condition, least time.Duration) bool {
	left := least - k.age(c)
	k.decideAgainIn(left)
	return left <= 0
}

func (k *decider) decideAgainIn(left time.Duration) {
	if left > 0 && (k.Again == 0 || left < k.Again) {
		k.Again = left
	}
}
