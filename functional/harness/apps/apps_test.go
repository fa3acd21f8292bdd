package apps

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestComparison(t *testing.T) {
	bad := errors.New("bad")
	samples := map[rune]Sample{'+': {}, '-': {Client: bad, Cluster: bad}, 's': {Client: bad}, 'a': {Cluster: bad}}
	samples['w'] = Sample{Cluster: Problems{{What: "lags"}}.Verdict()}
	for story, want := range map[string]error{ // a sample every 20 s
		"+": nil, "--------+": nil, "ss+": nil, "ss-ss+": nil, "aawww+": nil,
		"sss": ErrFalseSuccess, "-aaa": ErrFalseAlarm, "wwawww": ErrFalseAlarm,
	} {
		var c Comparison
		for i, letter := range story {
			s := samples[letter]
			s.At = time.Unix(int64(20*i), 0)
			good, err := c.Add(s)
			var wantNow error
			if i == len(story)-1 {
				wantNow = want
			}
			if good != (letter == '+') || !errors.Is(err, wantNow) {
				t.Errorf("%s, sample %d: got %v, %v; want the error %v", story, i, good, err, wantNow)
			}
		}
	}
}

func TestWhichProblemsAreVerdictsOnAVisitor(t *testing.T) {
	for _, row := range []struct {
		problem               Problem
		explains, contradicts bool
	}{
		{Problem{Subject: "site shop.test", Bad: true}, true, true},
		{Problem{Subject: "site wiki.test", Bad: true}, false, false},
		{Problem{Subject: "machine m1", Bad: true}, true, false},
		{Problem{Subject: "copies data lag"}, false, false},
	} {
		all := Problems{row.problem}
		explains := all.Beside("shop.test", errors.New("refused")).Err() != nil
		contradicts := all.Beside("shop.test", nil).Err() != nil
		if explains != row.explains || contradicts != row.contradicts {
			t.Errorf("%s explains a failure: %v; contradicts a success: %v", row.problem.Subject, explains, contradicts)
		}
	}
}

func TestLedger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Ledger
		begun := time.Now()
		for _, result := range []error{nil, errors.New("refused"), nil, nil} {
			time.Sleep(time.Second)
			if _, err := l.Write(func(string) (bool, error) { return false, result }); err != result {
				t.Fatalf("got %v, want %v", err, result)
			}
		}
		if gap := l.LongestGap(begun); gap != 2*time.Second {
			t.Errorf("the longest gap is %v, want 2s", gap)
		}
		third := begun.Add(3 * time.Second)
		if _, err := l.Check([]string{"key1"}, third); err == nil {
			t.Error("the loss of key3 passes")
		}
		l.Excuse(third, third)
		if excused, err := l.Check([]string{"key1"}, third); excused != 1 || err != nil {
			t.Errorf("got %d, %v; want one excused write", excused, err)
		}
		if _, err := l.Check([]string{"key1"}, time.Now()); err == nil {
			t.Error("the excuse for key3 covers key4")
		}
	})
}
