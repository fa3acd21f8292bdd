package exitcause

import "strings"

// Releases before 0.5 search our messages for these words, so never reword them.
const (
	WordsUnsigned      = " needs a signature of "
	WordsUnreachable   = "ask for signatures: "
	WordsAlreadyJoined = "already belongs to cluster "
)

// causeInWords reads a program's message. Older release: it ignores Request.
func causeInWords(message string) Cause {
	isUnsigned := strings.Contains(message, WordsUnsigned)
	switch {
	case isUnsigned && strings.Contains(message, WordsUnreachable):
		return SignaturesUnreachable
	case isUnsigned:
		return Unsigned
	case strings.Contains(message, WordsAlreadyJoined):
		return AlreadyJoined
	case strings.Contains(message, "unexpected EOF"):
		return Truncated
	}
	return Other
}
