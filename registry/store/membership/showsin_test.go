package membership

import "testing"

func TestStepShowsOnlyOnceItIsMade(t *testing.T) {
	learner := []Member{{ID: 1, PeerURL: "a", Learner: true}}
	voter := []Member{{ID: 1, PeerURL: "a"}}
	for _, c := range []struct {
		step          Step
		before, after []Member
	}{
		{Step{Kind: AddLearner, PeerURL: "a"}, nil, learner},
		{Step{Kind: Promote, ID: 1}, learner, voter},
		{Step{Kind: MoveMember, ID: 1, PeerURL: "b"}, voter, []Member{{ID: 1, PeerURL: "b"}}},
		{Step{Kind: RemoveMember, ID: 1}, voter, nil},
	} {
		if before, after := c.step.ShowsIn(c.before), c.step.ShowsIn(c.after); before || !after {
			t.Errorf("%v: shows before it is made: %v; afterwards: %v", c.step, before, after)
		}
	}
}
