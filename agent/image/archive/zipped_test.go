package archive

import (
	"encoding/base64"
	"io"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/testutil/needs"
)

func TestOpenZipped(t *testing.T) {
	for name, text := range map[string]string{
		"bzip2": "QlpoOTFBWSZTWRunsk0AAAFRgAAQQAAqYREAIAAxADAgGmJpvEylD8XckU4UJAbp7JNA",
		"xz":    "/Td6WFoAAAFpIt42AgAhAQwAAACPmEGcAQAKYW4gYXJjaGl2ZQoAALy0mxkAAR8LPWIOepBCmQ0BAAAAAAFZWg==",
		"plain": base64.StdEncoding.EncodeToString([]byte("an archive\n")),
		"short": base64.StdEncoding.EncodeToString([]byte("an")),
	} {
		data, err := base64.StdEncoding.DecodeString(text)
		must(t, err)
		want := "an archive\n"
		if name == "short" {
			want = "an"
		}
		in, err := openZipped(t.Context(), strings.NewReader(string(data)))
		if _, missing := exec.LookPath("xz"); name == "xz" && missing != nil {
			if err == nil || !strings.Contains(err.Error(), "install xz-utils") {
				t.Errorf("without xz: %v", err)
			}
			continue
		}
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		got, err := io.ReadAll(in)
		if err != nil || string(got) != want {
			t.Errorf("%s: %q, %v", name, got, err)
		}
		if err := in.Close(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestOpenZipped_DamagedXZ: what xz says of a broken file is passed on.
func TestOpenZipped_DamagedXZ(t *testing.T) {
	needs.Program(t, "xz", "xz-utils")
	in, err := openZipped(t.Context(), strings.NewReader(xzMagic+"and then nothing of the kind"))
	must(t, err)
	defer in.Close()
	if _, err := io.ReadAll(in); err == nil || !strings.Contains(err.Error(), "xz: ") {
		t.Errorf("got %v", err)
	}
}

// TestOpenZipped_SlowReaderOfXZ: xz ends while the rest of its output is still in the pipe.
func TestOpenZipped_SlowReaderOfXZ(t *testing.T) {
	want := strings.Repeat("x", 60<<10)
	compress := exec.Command(needs.Program(t, "xz", "xz-utils"), "-0")
	compress.Stdin = strings.NewReader(want)
	zipped, err := compress.Output()
	must(t, err)
	in, err := openZipped(t.Context(), strings.NewReader(string(zipped)))
	must(t, err)
	defer in.Close()
	<-time.After(1500 * time.Millisecond) // longer than the command's WaitDelay
	if got, err := io.ReadAll(in); err != nil || string(got) != want {
		t.Errorf("got %d of %d bytes: %v", len(got), len(want), err)
	}
}
