package attention

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

func TestManualListsEveryCode(t *testing.T) {
	source, err := os.ReadFile("code.go")
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile("../../../cmd/manual/pages/reference/problems.md")
	if err != nil {
		t.Fatal(err)
	}
	codes := regexp.MustCompile(`Code = "(.*)"`).FindAllStringSubmatch(string(source), -1)
	if len(codes) == 0 {
		t.Error("code.go has no codes")
	}
	for _, code := range codes {
		if !strings.Contains(string(page), "`"+code[1]+"`") {
			t.Errorf("the manual lacks the code %s", code[1])
		}
	}
}
