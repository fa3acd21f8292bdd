package builder

import (
	"fmt"
	"strings"
	"testing"
)

func TestLogFindsStepsAndWarnings(t *testing.T) {
	for _, tt := range []struct{ name, output, progress, warnings string }{
		{"buildah", "STEP 1/2: FROM a\npulled\nSTEP 2/2: RUN make\n", "STEP 2/2: RUN make\n  ", ""},
		{"with stages", "[1/2] STEP 2/2: RUN make\n[Warning] unused\n[ 5%] cc\n", "[1/2] STEP 2/2: RUN make\n  [ 5%] cc", "[Warning] unused"},
		{"BuildKit", "#1 WARN: casing\n#5 [2/3] RUN make\n#5 0.2 cc\n\n", "[2/3] RUN make\n  #5 0.2 cc", "#1 WARN: casing"},
		{"older docker", "Step 2/3 : RUN wget\r\n\x1b[91m10%\r20%\x1b[0m\r", "Step 2/3 : RUN wget\n  20%", ""},
	} {
		var log Log
		for _, c := range []byte(tt.output) {
			_, _ = log.Write([]byte{c})
		}
		if log.Progress() != "building "+tt.progress || strings.Join(log.Warnings(), "\n") != tt.warnings {
			t.Errorf("%s: progress %q, warnings %q", tt.name, log.Progress(), log.Warnings())
		}
	}
}

func TestLongLogKeepsItsEnd(t *testing.T) {
	var log Log
	fmt.Fprint(&log, strings.Repeat("cc\n", 2*logLinesMax), "the cause")
	if want := "gets all)\n" + strings.Repeat("cc\n", logLinesMax) + "the cause\n"; !strings.HasSuffix(log.String(), want) {
		t.Errorf("it begins with %.80q", log.String())
	}
}
