package network

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

func TestFilesHaveTheFlagsThatThePreviousReleaseReads(t *testing.T) {
	record := Record{Endpoints: []Endpoint{{Overlay: true}}}
	if text := kvfile.Encode(record.fields); !strings.Contains(string(text), "viagateway") {
		t.Errorf("the record is %q", text)
	}
	state := State{Opened: true}
	if text := kvfile.Encode(state.fields); !strings.Contains(string(text), "marked") {
		t.Errorf("the state is %q", text)
	}
}
