package membership

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

func TestWhatBecomesOfASickMember(t *testing.T) {
	began := time.Unix(1000, 0)
	voter, learner := &registry.Member{EtcdId: 7, Promoted: true}, &registry.Member{EtcdId: 8}
	full, unfit := FaultOf("write wal: no space left on device", began), FaultOf("invalid database", began)
	givenUp := unfit
	givenUp.Lost = 7
	for _, test := range []struct {
		name  string
		sight Local
		after time.Duration
		want  Action
	}{
		{"a full disk is waited for", Local{Answered: true, Record: voter, HasData: true, Fault: full}, time.Hour, ReportNoSpace},
		{"with room it keeps its data", Local{Answered: true, Record: voter, HasData: true, HasSpace: true, Fault: full}, othersSilent, Resume},
		{"also when nobody answers", Local{HasData: true, HasSpace: true, Fault: full}, othersSilent, Resume},
		{"not at once, for it may fail again", Local{Answered: true, Record: voter, HasData: true, HasSpace: true, Fault: full}, 0, Wait},
		{"one that was removed asks for no new one", Local{Answered: true, Record: voter, HasData: true, HasSpace: true, Fault: Fault{Unfit: true, Since: began}}, 0, Wait},
		{"demoted meanwhile", Local{Answered: true, HasData: true, Fault: full}, 0, PutAside},
		{"bad data waits for the others", Local{HasData: true, HasSpace: true, Fault: unfit}, time.Second, Wait},
		{"and is tried again without them", Local{HasData: true, HasSpace: true, Fault: unfit}, othersSilent, Resume},
		{"with them it is given up", Local{Answered: true, Record: voter, HasData: true, HasSpace: true, Fault: unfit}, othersSilent, GiveUp},
		{"but kept while it is a member's", Local{Answered: true, Record: voter, HasData: true, HasSpace: true, Fault: givenUp}, othersSilent, Wait},
		{"no leader replaces it", Local{Answered: true, Record: voter, HasData: true, HasSpace: true, Fault: givenUp}, replaceLimit, Resume},
		{"its member was removed", Local{Answered: true, HasData: true, HasSpace: true, Fault: givenUp}, 0, PutAside},
		{"and the next one added already", Local{Answered: true, Record: learner, HasData: true, HasSpace: true, Fault: givenUp}, 0, PutAside},
		{"the next one starts empty", Local{Answered: true, Record: learner, HasSpace: true, Fault: Fault{Lost: 7}}, 0, StartNew},
		{"not on a full disk", Local{Answered: true, Record: learner}, 0, ReportNoSpace},
		{"a voter never starts empty", Local{Answered: true, Record: voter, HasSpace: true}, 0, GiveUp},
		{"not after any time", Local{Answered: true, Record: voter, HasSpace: true, Fault: givenUp}, time.Hour, Wait},
		{"an external etcd has no members here", Local{Answered: true, Record: &registry.Member{Promoted: true}, HasSpace: true}, 0, Wait},
		{"one that doesn't start leaves its place", Local{Answered: true, Record: learner, HasSpace: true, Fault: unfit}, 0, Wait},
		{"and isn't chosen again at once", Local{Answered: true, HasSpace: true, Fault: unfit}, 0, StayOrdinary},
		{"but after a while", Local{Answered: true, HasSpace: true, Fault: unfit}, replaceLimit, ClearFault},
		{"not known yet", Local{HasSpace: true}, 0, Wait},
	} {
		test.sight.Now = began.Add(test.after)
		if got := test.sight.Next(); got != test.want {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
	}
}

func TestOfTwoRegistriesTheOlderYields(t *testing.T) {
	member := func(m registry.MachineID, added registry.Revision) registry.Record {
		return registry.Record{Key: registry.MemberKey(m), Created: added}
	}
	for _, test := range []struct {
		name   string
		theirs []registry.Record
		want   bool
	}{
		{"the cluster grows", []registry.Record{member("m1", 50), member("m2", 90)}, false},
		{"another has taken over", []registry.Record{member("m2", 90)}, true},
		{"and has taken this one in again", []registry.Record{member("m1", 120), member("m2", 90)}, true},
		{"the other one was set back", []registry.Record{member("m2", 5)}, false},
		{"it has no members", nil, false},
	} {
		if got := WentOnWithout(test.theirs, "m1", 50); got != test.want {
			t.Errorf("%s: got %v", test.name, got)
		}
	}
}
