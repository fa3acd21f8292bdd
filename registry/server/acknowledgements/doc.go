// Package acknowledgements stores what people say about problems: that a rollback is repaired, or that a problem
// is intended. The leader deletes an acknowledgement when its problem has ended; see package notify.
package acknowledgements
