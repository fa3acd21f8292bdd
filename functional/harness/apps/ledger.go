package apps

import (
	"fmt"
	"sync"
	"time"
)

// Ledger records the writes that an application has acknowledged. Goroutines may share it.
type Ledger struct {
	mu     sync.Mutex
	tried  int
	writes []write // in the order of their acknowledgements
}

type write struct {
	key          string
	acknowledged time.Time
	// excused writes may be missing, since no promise covers them.
	excused bool
}

// Write stores a new key with the function store, and records it if that succeeds.
func (l *Ledger) Write(store func(key string) (atRisk bool, err error)) (key string, err error) {
	l.mu.Lock()
	l.tried++
	key = fmt.Sprint("key", l.tried)
	l.mu.Unlock()
	atRisk, err := store(key)
	if err != nil {
		return "", err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.writes = append(l.writes, write{key: key, acknowledged: time.Now(), excused: atRisk})
	return key, nil
}

// Excuse allows the loss of the writes that were acknowledged in a period.
func (l *Ledger) Excuse(from, to time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, w := range l.writes {
		if !w.acknowledged.Before(from) && !w.acknowledged.After(to) {
			l.writes[i].excused = true
		}
	}
}

// Check compares the writes before a time with the keys that were read after it. It fails if one
// is missing without an excuse, and returns how many are missing with one.
func (l *Ledger) Check(stored []string, before time.Time) (excused int, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	isStored := map[string]bool{}
	for _, key := range stored {
		isStored[key] = true
	}
	var lost []string
	for _, w := range l.writes {
		switch {
		case w.acknowledged.After(before) || isStored[w.key]:
		case w.excused:
			excused++
		default:
			lost = append(lost, w.key)
		}
	}
	if len(lost) > 0 {
		return excused, fmt.Errorf("%d of %d acknowledged writes are lost: %v", len(lost), len(l.writes), lost)
	}
	return excused, nil
}

// LongestGap returns the longest time without an acknowledgement, from a time until now.
func (l *Ledger) LongestGap(since time.Time) (gap time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, w := range l.writes {
		if w.acknowledged.After(since) {
			gap = max(gap, w.acknowledged.Sub(since))
			since = w.acknowledged
		}
	}
	return max(gap, time.Since(since))
}
