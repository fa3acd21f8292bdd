package etcd

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
)

func TestProberIntervalIsEtcdsVariable(t *testing.T) {
	if etcdProberInterval != 4*time.Second {
		t.Errorf("etcd's interval was %v, want 4s; see what has become of rafthttp.proberInterval", etcdProberInterval)
	}
	if proberInterval != probeEvery {
		t.Errorf("members probe every %v, want %v", proberInterval, probeEvery)
	}
}

func TestOnlyFailedProbesAreLogged(t *testing.T) {
	const warning = "prober detected unhealthy status"
	var text bytes.Buffer
	log := quietZap(slog.New(slog.NewTextHandler(&text, nil))).With(zap.String("member", "m1"))
	for range 100 {
		log.Warn(warning, zap.Duration("rtt", 0), zap.Error(nil))
	}
	if text.Len() > 0 {
		t.Errorf("before the first probe, the log has:\n%s", &text)
	}
	for range 100 {
		log.Warn(warning, zap.Duration("rtt", 0), zap.Error(errors.New("connection refused")))
	}
	if n := strings.Count(text.String(), "connection refused"); n != 10 {
		t.Errorf("a failed probe is logged %d times, want 10", n)
	}
}
