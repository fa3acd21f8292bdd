// Package suggest finds the word that a mistyped one was meant to be: for messages
// that end in "did you mean". Its [Error] keeps a mistake apart from its fix.
// It imports almost nothing, to keep nsrun's start fast.
package suggest
