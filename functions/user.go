package functions

import "encoding/binary"

// User is a hash that identifies an end user of a job. It serves to share limits, not to authorize.
type User uint64

// NoUser is the User of a message that no end user caused.
const NoUser User = 0

// UserOf returns the user in a message's extensions.
func UserOf(ext []byte) User {
	if v := Ext(ext, TagUser); len(v) == 8 {
		return User(binary.LittleEndian.Uint64(v))
	}
	return NoUser
}

// Append appends the user to a message's extensions, unless it is NoUser.
func (u User) Append(ext []byte) []byte {
	if u == NoUser {
		return ext
	}
	var value [8]byte
	binary.LittleEndian.PutUint64(value[:], uint64(u))
	return AppendExt(ext, TagUser, value[:])
}
