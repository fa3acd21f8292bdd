package certs

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/clusterd/clusterd/unit/ingress/route"
)

// detailRunesMax leaves room for both challenges and the advice in a host's problem.
const detailRunesMax = 300

// challengeLog collects the failed challenges of the orders under way. certmagic tries both kinds,
// but returns only the last error; the first is only in the fields of its log.
type challengeLog struct {
	mu     sync.Mutex
	failed map[route.Host][]string
}

func (l *challengeLog) logger() *zap.Logger {
	encoder := zapcore.NewJSONEncoder(zapcore.EncoderConfig{})
	return zap.New(zapcore.NewCore(encoder, zapcore.AddSync(l), zapcore.ErrorLevel))
}

// Write takes one entry of the log.
func (l *challengeLog) Write(line []byte) (int, error) {
	var entry struct {
		Host      route.Host `json:"identifier"`
		Challenge string     `json:"challenge_type"`
		Problem   struct{ Type, Detail string }
	}
	if json.Unmarshal(line, &entry) != nil || entry.Challenge == "" || entry.Problem.Type == "" {
		return len(line), nil // it is about something else
	}
	detail := cmp.Or(entry.Problem.Detail, entry.Problem.Type)
	text := fmt.Sprintf("%s: %.*s", strings.ToUpper(entry.Challenge), detailRunesMax, detail)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failed[entry.Host] = append(l.failed[entry.Host], text)
	return len(line), nil
}

// remove returns the failures of a host's order, and forgets them.
func (l *challengeLog) remove(host route.Host) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	failed := l.failed[host]
	delete(l.failed, host)
	slices.Sort(failed)
	return strings.Join(failed, ", and ")
}
