package node

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

func TestWhatBecomesOfASickMember(t *testing.T) {
	began := time.Unix(1000, 0)
	voter, learner := &registry.Member{EtcdId: 7, Promoted: true}, &registry.Member{EtcdId: 8}
	full, unfit := faultOf("write wal: no space left on device", began), faultOf("invalid database", began)
	givenUp := unfit
	givenUp.lost = 7
	for _, test := range []struct {
		name  string
		sight memberSight
		after time.Duration
		want  memberStep
	}{
		{"a full disk is waited for", memberSight{read: true, own: voter, hasData: true, fault: full}, time.Hour, stepNoRoom},
		{"with room it keeps its data", memberSight{read: true, own: voter, hasData: true, hasRoom: true, fault: full}, othersSilent, stepResume},
		{"also when nobody answers", memberSight{hasData: true, hasRoom: true, fault: full}, othersSilent, stepResume},
		{"not at once, for it may fail again", memberSight{read: true, own: voter, hasData: true, hasRoom: true, fault: full}, 0, stepWait},
		{"one that was removed asks for no new one", memberSight{read: true, own: voter, hasData: true, hasRoom: true, fault: fault{unfit: true, since: began}}, 0, stepWait},
		{"demoted meanwhile", memberSight{read: true, hasData: true, fault: full}, 0, stepPutAside},
		{"bad data waits for the others", memberSight{hasData: true, hasRoom: true, fault: unfit}, time.Second, stepWait},
		{"and is tried again without them", memberSight{hasData: true, hasRoom: true, fault: unfit}, othersSilent, stepResume},
		{"with them it is given up", memberSight{read: true, own: voter, hasData: true, hasRoom: true, fault: unfit}, othersSilent, stepGiveUp},
		{"but kept while it is a member's", memberSight{read: true, own: voter, hasData: true, hasRoom: true, fault: givenUp}, othersSilent, stepWait},
		{"an older leader never replaces it", memberSight{read: true, own: voter, hasData: true, hasRoom: true, fault: givenUp}, replaceLimit, stepResume},
		{"its member was removed", memberSight{read: true, hasData: true, hasRoom: true, fault: givenUp}, 0, stepPutAside},
		{"and the next one added already", memberSight{read: true, own: learner, hasData: true, hasRoom: true, fault: givenUp}, 0, stepPutAside},
		{"the next one starts empty", memberSight{read: true, own: learner, hasRoom: true, fault: fault{lost: 7}}, 0, stepJoin},
		{"not on a full disk", memberSight{read: true, own: learner}, 0, stepNoRoom},
		{"a voter never starts empty", memberSight{read: true, own: voter, hasRoom: true}, 0, stepGiveUp},
		{"not after any time", memberSight{read: true, own: voter, hasRoom: true, fault: givenUp}, time.Hour, stepWait},
		{"an outside etcd has no members here", memberSight{read: true, own: &registry.Member{Promoted: true}, hasRoom: true}, 0, stepWait},
		{"one that doesn't start leaves its place", memberSight{read: true, own: learner, hasRoom: true, fault: unfit}, 0, stepWait},
		{"and isn't chosen again at once", memberSight{read: true, hasRoom: true, fault: unfit}, 0, stepOrdinary},
		{"but after a while", memberSight{read: true, hasRoom: true, fault: unfit}, replaceLimit, stepForget},
		{"not known yet", memberSight{hasRoom: true}, 0, stepWait},
	} {
		test.sight.now = began.Add(test.after)
		if got := test.sight.next(); got != test.want {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
	}
}

func TestOnlyCrashesOfTheMemberAreItsFault(t *testing.T) {
	const (
		ours   = "goroutine 9 [running]:\ngithub.com/clusterd/clusterd/engine.(*Engine).Run(...)\n\tengine/engine.go:1\n\n"
		bolts  = "goroutine 7 [running]:\npanic({0x1, 0x2})\n\truntime/panic.go:1\ngo.etcd.io/bbolt.(*Tx).page(...)\n\tgo.etcd.io/bbolt@v1.5.0/tx.go:1\n\n"
		client = "goroutine 8 [running]:\ngo.etcd.io/etcd/client/v3.(*watcher).Watch(...)\n\twatch.go:1\n\n"
	)
	for _, test := range []struct{ name, output, want string }{
		{"no crash", "", ""},
		{"etcd said why", dyingMark + "failed to save: write: no space left on device\n", diskFull},
		{"raft missed entries", dyingMark + "tocommit(90) is out of range [lastIndex(40)].\n", "its data was set back to an older state"},
		{"a panic in its database", "panic: invalid page\n\n" + bolts + ours, "it crashed: invalid page"},
		{"a panic of ours, while it ran", "panic: nil map\n\n" + ours + bolts, ""},
		{"etcd's client is not its member", "panic: closed\n\n" + client + bolts, ""},
	} {
		if got := faultAfter(test.output, time.Now()).why; got != test.want {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
	}
}
