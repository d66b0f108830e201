// Package wire is the codec of the cluster bus: it converts between model.Message and the bytes
// that Redis, Valkey and Skein nodes exchange. It does no I/O.
//
// Read codec.go (the layout, Encode and Decoder), then frame.go (splitting a stream into messages)
// and compact.go (the shorter form between Skein nodes).
package wire

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/skeindb/skein/internal/cluster/model"
)

// The bytes of a bus message, all integers big endian.
//
// Full header:
//
//	| RCmb | totlen u32 | ver u16 | port u16 | type u16 | count u16 |
//	0      4            8         10         12         14          16
//	| currentEpoch u64 | configEpoch u64 | offset u64 | sender 40 |
//	16                 24                32           40          80
//	| slots 2048 | replicaof 40 | ip 46 | extensions u16 | zero 1 |
//	80           2128           2168    2214             2216     2217
//	| site flags u8 | era u32 | more features u8 | health u16 |
//	2217            2218      2222               2223         2225
//	| features u8 | voter mode u32 | voter version u64 | clusterid u64 |
//	2225          2226             2230                2238            2246
//	| pport u16 | cport u16 | flags u16 | state u8 | mflags 3 | data ...
//	2246        2248        2250        2252       2253       2256
//
// Light header, type with bit 15 set:
//
//	| RCmb | totlen u32 | ver u16 | zero u16 | type u16 | zero u16 | data ...
//	0      4            8         10         12         14         16
//
// Gossip entry, count of them open the data of PING, PONG and MEET:
//
//	| id 40 | ping_sent s u32 | pong_received s u32 | ip 46 |
//	0       40                44                    48      94
//	| port u16 | cport u16 | flags u16 | pport u16 | zero u16 |
//	94         96          98          100         102        104
//
// Ping extension, they follow the gossip; length covers all of it:
//
//	| length u32 | type u16 | zero u16 | data, zero padded to 8 ...
//	0            4          6          8
const (
	signature     = "RCmb"
	signatureBits = 'R'<<24 | 'C'<<16 | 'm'<<8 | 'b'
	busVersion    = 1
	headerLen     = 2256
	lightLen      = 16
	gossipLen     = 104
	ipLen         = 46 // NUL padded, the last byte always NUL
	extHeaderLen  = 8
	lightBit      = 0x8000

	offTotlen       = 4
	offVersion      = 8
	offPort         = 10
	offType         = 12
	offCount        = 14
	offCurrentEpoch = 16
	offConfigEpoch  = 24
	offOffset       = 32
	offSender       = 40
	offSlots        = 80
	offReplicaOf    = 2128
	offIP           = 2168
	offExtensions   = 2214
	offSiteFlags    = 2217 // this and the next seven are zero, and ignored, in other implementations
	offEra          = 2218
	offFeaturesHigh = 2222
	offHealth       = 2223
	offFeatures     = 2225
	offVoterMode    = 2226
	offVoterVersion = 2230
	offClusterID    = 2238
	offPPort        = 2246
	offCPort        = 2248
	offFlags        = 2250
	offState        = 2252
	offMFlags       = 2253

	updateLen     = 8 + model.IDLen + model.SlotCount/8
	publishHeader = 4 + 4     // channel length, payload length
	moduleHeader  = 8 + 4 + 1 // module id, payload length, kind

	// FrameHead is how many bytes of a message FrameLen needs: up to and
	// including the type.
	FrameHead = 14

	// Peers read an extension's length modulo 65536, so a longer one would mean different
	// things to different nodes. It is never sent and never accepted.
	maxExtLen = 1<<16 - 8
)

// Ping extension types. Type 4 has two meanings: see decodeExtension.
const (
	extHostname uint16 = iota
	extNodename
	extForgotten
	extShardID
	extIPv4OrSecret
	extIPv6
	extClientPort
	extClientTLSPort
	extZone
	extPongTimes uint16 = 'S'<<8 | 'G' // compact.go
)

// ErrCloseLink marks bytes that are not a bus stream: the link must be closed.
var ErrCloseLink = errors.New("broken bus framing")

// ErrDiscard marks a complete message that must be dropped without effect; the
// link stays open.
var ErrDiscard = errors.New("malformed bus message")

func discard(format string, args ...any) error {
	return fmt.Errorf("cluster: "+format+": %w", append(args, ErrDiscard)...)
}

// Encode appends the bytes of m to dst. A PING, PONG or MEET gets its extensions only if m
// has MFlagExtData, since receivers look at them only then. A message of an unknown type is
// only its header. Encode panics on a Message that no layout can hold (a light PING, more
// than 65535 gossip entries, texts of 64 KiB). Addresses are cut to 45 bytes.
func Encode(dst []byte, m *model.Message) []byte {
	start := len(dst)
	if m.Light {
		if m.Type != model.TypePublish && m.Type != model.TypePublishShard && m.Type != model.TypeModule {
			panic(fmt.Sprintf("cluster: encode: no light form of %v", m.Type))
		}
		dst = append(dst, signature...)
		dst = append(dst, 0, 0, 0, 0, 0, busVersion, 0, 0)
		dst = be16(dst, uint16(m.Type)|lightBit)
		dst = append(dst, 0, 0)
	} else {
		dst = slices.Grow(dst, EncodedLen(m))[:start+headerLen]
		encodeHeader((*[headerLen]byte)(dst[start:]), m)
	}
	return encodeData(dst, start, m)
}

// encodeData appends what follows the header, and completes the message that begins at start.
func encodeData(dst []byte, start int, m *model.Message) []byte {
	switch m.Type {
	case model.TypePing, model.TypePong, model.TypeMeet:
		if len(m.Gossip) > 1<<16-1 {
			panic(fmt.Sprintf("cluster: encode: %d gossip entries", len(m.Gossip)))
		}
		n := len(dst)
		dst = slices.Grow(dst, len(m.Gossip)*gossipLen)[:n+len(m.Gossip)*gossipLen]
		for i := range m.Gossip {
			encodeGossip((*[gossipLen]byte)(dst[n+i*gossipLen:]), &m.Gossip[i])
		}
		if m.MFlags&model.MFlagExtData != 0 {
			dst = encodeExtensions(dst, &m.Ext)
			if m.Digest != 0 {
				dst = appendPongTimes(dst, m)
			}
		}
	case model.TypeFail:
		dst = append(dst, m.Fail[:]...)
	case model.TypePublish, model.TypePublishShard:
		dst = be32(dst, uint32(len(m.Pub.Channel)))
		dst = be32(dst, uint32(len(m.Pub.Payload)))
		dst = append(dst, m.Pub.Channel...)
		dst = append(dst, m.Pub.Payload...)
	case model.TypeUpdate:
		dst = binary.BigEndian.AppendUint64(dst, m.Update.ConfigEpoch)
		dst = append(dst, m.Update.Node[:]...)
		dst = appendSlots(dst, m.Update.Slots)
	case model.TypeModule:
		dst = binary.LittleEndian.AppendUint64(dst, m.Module.ID)
		dst = be32(dst, uint32(len(m.Module.Payload)))
		dst = append(dst, m.Module.Kind)
		dst = append(dst, m.Module.Payload...)
	}
	total := len(dst) - start
	if uint64(total) > 1<<32-1 {
		panic(fmt.Sprintf("cluster: encode: %v of %d bytes", m.Type, total))
	}
	binary.BigEndian.PutUint32(dst[start+offTotlen:], uint32(total))
	return dst
}

// encodeHeader writes the full header except for totlen, which stays zero.
func encodeHeader(b *[headerLen]byte, m *model.Message) {
	copy(b[:], signature)
	binary.BigEndian.PutUint32(b[offTotlen:], 0)
	binary.BigEndian.PutUint16(b[offVersion:], busVersion)
	binary.BigEndian.PutUint16(b[offPort:], m.Port)
	binary.BigEndian.PutUint16(b[offType:], uint16(m.Type))
	binary.BigEndian.PutUint16(b[offCount:], 0)
	binary.BigEndian.PutUint64(b[offCurrentEpoch:], m.CurrentEpoch)
	binary.BigEndian.PutUint64(b[offConfigEpoch:], m.ConfigEpoch)
	binary.BigEndian.PutUint64(b[offOffset:], m.Offset)
	*(*model.NodeID)(b[offSender:]) = m.Sender
	if m.Slots != nil {
		*(*model.SlotSet)(b[offSlots:]) = *m.Slots
	} else {
		*(*model.SlotSet)(b[offSlots:]) = model.SlotSet{}
	}
	*(*model.NodeID)(b[offReplicaOf:]) = m.ReplicaOf
	clear(b[offIP:offClusterID])
	copy(b[offIP:offIP+ipLen-1], m.IP)
	if m.Type <= model.TypeMeet {
		binary.BigEndian.PutUint16(b[offCount:], uint16(len(m.Gossip)))
		count, _ := measureExtensions(m)
		binary.BigEndian.PutUint16(b[offExtensions:], uint16(count))
	}
	b[offSiteFlags] = m.SiteFlags
	binary.BigEndian.PutUint32(b[offEra:], m.Era)
	binary.BigEndian.PutUint16(b[offHealth:], uint16(m.Health))
	b[offFeaturesHigh], b[offFeatures] = byte(m.Features>>8), byte(m.Features)
	binary.BigEndian.PutUint32(b[offVoterMode:], uint32(m.VoterMode))
	binary.BigEndian.PutUint64(b[offVoterVersion:], m.VoterVersion)
	binary.BigEndian.PutUint64(b[offClusterID:], m.ClusterID)
	binary.BigEndian.PutUint16(b[offPPort:], m.PPort)
	binary.BigEndian.PutUint16(b[offCPort:], m.BusPort)
	binary.BigEndian.PutUint16(b[offFlags:], uint16(m.Flags))
	b[offState], b[offMFlags], b[offMFlags+1], b[offMFlags+2] = m.State, m.MFlags, 0, 0
}

func encodeGossip(b *[gossipLen]byte, g *model.GossipEntry) {
	*(*model.NodeID)(b[:]) = g.Node
	binary.BigEndian.PutUint32(b[40:], g.PingSentSec)
	binary.BigEndian.PutUint32(b[44:], g.PongRecvSec)
	*(*[ipLen]byte)(b[48:]) = [ipLen]byte{}
	copy(b[48:48+ipLen-1], g.IP)
	binary.BigEndian.PutUint16(b[94:], g.Port)
	binary.BigEndian.PutUint16(b[96:], g.BusPort)
	binary.BigEndian.PutUint16(b[98:], uint16(g.Flags))
	binary.BigEndian.PutUint16(b[100:], g.PPort)
	b[102], b[103] = 0, 0
}

// encodeExtensions appends the extensions present in e in the order in which Valkey sends
// them, then those of later versions, and finally Redis 8's secret.
func encodeExtensions(dst []byte, e *model.Extensions) []byte {
	text := func(kind uint16, s string) {
		if s == "" {
			return
		}
		size := extHeaderLen + (len(s)+1+7)&^7
		if size > maxExtLen {
			panic(fmt.Sprintf("cluster: encode: extension %d of %d bytes", kind, size))
		}
		dst = extHeader(dst, kind, size)
		dst = append(dst, s...)
		dst = append(dst, zeros[:size-extHeaderLen-len(s)]...)
	}
	port := func(kind, p uint16) {
		if p != 0 {
			dst = be16(extHeader(dst, kind, 16), p)
			dst = append(dst, zeros[:6]...)
		}
	}
	text(extHostname, e.Hostname)
	text(extNodename, e.Nodename)
	text(extIPv4OrSecret, e.ClientIPv4)
	text(extIPv6, e.ClientIPv6)
	if len(e.Forgotten) > 1<<15 {
		panic(fmt.Sprintf("cluster: encode: %d forgotten nodes", len(e.Forgotten)))
	}
	for i := range e.Forgotten {
		dst = extHeader(dst, extForgotten, extHeaderLen+model.IDLen+8)
		dst = append(dst, e.Forgotten[i].Node[:]...)
		dst = binary.BigEndian.AppendUint64(dst, e.Forgotten[i].TTLSec)
	}
	if !e.ShardID.IsZero() {
		dst = append(extHeader(dst, extShardID, extHeaderLen+model.IDLen), e.ShardID[:]...)
	}
	port(extClientPort, e.ClientPort)
	port(extClientTLSPort, e.ClientTLSPort)
	text(extZone, e.Zone)
	if len(e.Secret) == model.IDLen {
		dst = append(extHeader(dst, extIPv4OrSecret, extHeaderLen+model.IDLen), e.Secret...)
	}
	return dst
}

func extHeader(dst []byte, kind uint16, size int) []byte {
	dst = be32(dst, uint32(size))
	dst = be16(dst, kind)
	return append(dst, 0, 0)
}

// A Decoder decodes messages and remembers the addresses and slot sets it has seen. They
// hardly ever change, and returning the same immutable values again saves most of the
// allocation and lets receivers compare sets by pointer. The zero value is ready. Not for
// concurrent use.
type Decoder struct {
	ips  memo[ipText]
	sets memo[*model.SlotSet] // the last set of each sender
}

// Decode reads one complete message; frame must be exactly the bytes that FrameLen cut off.
// The error is ErrDiscard or ErrCloseLink, wrapped with the reason. Only the payloads of
// Pub and Module point into frame.
func (d *Decoder) Decode(frame []byte) (*model.Message, error) {
	m := new(model.Message)
	if err := d.DecodeInto(m, frame); err != nil {
		return nil, err
	}
	return m, nil
}

// DecodeInto decodes into an existing message, whose gossip section it overwrites. After an
// error the contents of m are useless.
func (d *Decoder) DecodeInto(m *model.Message, frame []byte) error {
	n, err := FrameLen(frame)
	if err != nil {
		return err
	}
	if n == 0 || n != len(frame) {
		return fmt.Errorf("cluster: frame of %d bytes says %d: %w", len(frame), n, ErrCloseLink)
	}
	if v := binary.BigEndian.Uint16(frame[offVersion:]); v != busVersion {
		return discard("message version %d", v)
	}
	kind := binary.BigEndian.Uint16(frame[offType:])
	*m = model.Message{Type: TypeOf(frame), Gossip: m.Gossip[:0], PongTimes: m.PongTimes[:0]}
	if kind&(lightBit|compactBit) == lightBit|compactBit {
		var header [headerLen]byte
		data, err := expandHeader(&header, frame)
		if err != nil {
			return err
		}
		return d.decodeFull(m, header[:], data)
	}
	if kind&lightBit != 0 {
		m.Light = true
		switch m.Type {
		case model.TypePublish, model.TypePublishShard:
			err = decodePublish(m, frame[lightLen:])
		case model.TypeModule:
			err = decodeModule(m, frame[lightLen:])
		default:
			err = discard("light message of type %d", m.Type)
		}
		return err
	}
	return d.decodeFull(m, frame[:headerLen], frame[headerLen:])
}

// decodeFull reads a message with a full header. m.Type is set already.
func (d *Decoder) decodeFull(m *model.Message, header, data []byte) error {
	m.MFlags = header[offMFlags]
	switch m.Type {
	case model.TypePing, model.TypePong, model.TypeMeet:
		// Validated and read below, once the sender's flags are known.
	case model.TypeFail:
		if len(data) != model.IDLen {
			return badLength(m.Type, data)
		}
		m.Fail = model.NodeID(data)
	case model.TypePublish, model.TypePublishShard:
		if err := decodePublish(m, data); err != nil {
			return err
		}
	case model.TypeAuthRequest, model.TypeAuthAck, model.TypeMFStart:
		if len(data) != 0 {
			return badLength(m.Type, data)
		}
	case model.TypeUpdate:
		if len(data) != updateLen {
			return badLength(m.Type, data)
		}
		m.Update = &model.Update{
			ConfigEpoch: binary.BigEndian.Uint64(data),
			Node:        model.NodeID(data[8:]),
		}
		m.Update.Slots = d.slots(m.Update.Node, data[8+model.IDLen:])
	case model.TypeModule:
		if err := decodeModule(m, data); err != nil {
			return err
		}
	}
	m.Port = binary.BigEndian.Uint16(header[offPort:])
	m.SiteFlags, m.Era = header[offSiteFlags], binary.BigEndian.Uint32(header[offEra:])
	m.Health = model.Health(binary.BigEndian.Uint16(header[offHealth:]))
	m.Features = model.Features(header[offFeaturesHigh])<<8 | model.Features(header[offFeatures])
	m.VoterMode = model.VoterMode(binary.BigEndian.Uint32(header[offVoterMode:]))
	m.VoterVersion = binary.BigEndian.Uint64(header[offVoterVersion:])
	m.ClusterID = binary.BigEndian.Uint64(header[offClusterID:])
	m.PPort = binary.BigEndian.Uint16(header[offPPort:])
	m.BusPort = binary.BigEndian.Uint16(header[offCPort:])
	m.CurrentEpoch = binary.BigEndian.Uint64(header[offCurrentEpoch:])
	m.ConfigEpoch = binary.BigEndian.Uint64(header[offConfigEpoch:])
	m.Offset = binary.BigEndian.Uint64(header[offOffset:])
	m.Sender = model.NodeID(header[offSender:])
	m.ReplicaOf = model.NodeID(header[offReplicaOf:])
	m.Flags = model.Flags(binary.BigEndian.Uint16(header[offFlags:]))
	m.State = header[offState]
	if m.Type <= model.TypeMeet {
		count := int(binary.BigEndian.Uint16(header[offCount:]))
		exts := int(binary.BigEndian.Uint16(header[offExtensions:]))
		if m.MFlags&model.MFlagExtData == 0 {
			exts = 0
		}
		if err := d.decodePing(m, data, count, exts); err != nil {
			return err
		}
	}
	m.IP = d.ip(header[offIP:])
	m.Slots = d.slots(m.Sender, header[offSlots:])
	return nil
}

func badLength(t model.Type, data []byte) error {
	return discard("%v of %d bytes", t, headerLen+len(data))
}

func decodePublish(m *model.Message, data []byte) error {
	if len(data) < publishHeader {
		return discard("%v without lengths", m.Type)
	}
	c := uint64(binary.BigEndian.Uint32(data))
	p := uint64(binary.BigEndian.Uint32(data[4:]))
	data = data[publishHeader:]
	if c+p != uint64(len(data)) {
		return discard("%v of %d + %d bytes in %d", m.Type, c, p, len(data))
	}
	m.Pub = &model.Publish{Channel: data[:c:c], Payload: data[c:]}
	return nil
}

func decodeModule(m *model.Message, data []byte) error {
	if len(data) < moduleHeader {
		return discard("module message without header")
	}
	if n := uint64(binary.BigEndian.Uint32(data[8:])); n != uint64(len(data)-moduleHeader) {
		return discard("module message of %d bytes in %d", n, len(data)-moduleHeader)
	}
	m.Module = &model.Module{
		ID:      binary.LittleEndian.Uint64(data),
		Kind:    data[12],
		Payload: data[moduleHeader:],
	}
	return nil
}

// decodePing reads gossip and extensions, and checks in this order: the gossip count must
// fit, then each extension, then the total length must be exact.
func (d *Decoder) decodePing(m *model.Message, data []byte, count, exts int) error {
	if count*gossipLen > len(data) {
		return discard("%v with %d gossip entries in %d bytes", m.Type, count, len(data))
	}
	gossip, rest := data[:count*gossipLen], data[count*gossipLen:]
	for range exts {
		if len(rest) < extHeaderLen {
			return discard("%v: extension header in %d bytes", m.Type, len(rest))
		}
		n := uint64(binary.BigEndian.Uint32(rest))
		if n < extHeaderLen || n%8 != 0 || n > uint64(len(rest)) || n > maxExtLen {
			return discard("%v: extension of length %d in %d bytes", m.Type, n, len(rest))
		}
		kind := binary.BigEndian.Uint16(rest[4:])
		var err error
		if kind == extPongTimes {
			err = decodePongTimes(m, rest[extHeaderLen:n])
		} else {
			err = decodeExtension(&m.Ext, kind, rest[extHeaderLen:n], m.Flags)
		}
		if err != nil {
			return err
		}
		rest = rest[n:]
	}
	if len(rest) != 0 {
		return discard("%v: %d bytes too long", m.Type, len(rest))
	}
	if count > 0 {
		m.Gossip = slices.Grow(m.Gossip, count)[:count]
		for i := range m.Gossip {
			d.decodeGossip(&m.Gossip[i], gossip[i*gossipLen:])
		}
	}
	return nil
}

func (d *Decoder) decodeGossip(g *model.GossipEntry, b []byte) {
	b = b[:gossipLen]
	g.Node = model.NodeID(b)
	g.PingSentSec = binary.BigEndian.Uint32(b[40:])
	g.PongRecvSec = binary.BigEndian.Uint32(b[44:])
	g.IP = d.ip(b[48:])
	g.Port = binary.BigEndian.Uint16(b[94:])
	g.BusPort = binary.BigEndian.Uint16(b[96:])
	g.Flags = model.Flags(binary.BigEndian.Uint16(b[98:]))
	g.PPort = binary.BigEndian.Uint16(b[100:])
}

// decodeExtension reads the data of one extension. If one is repeated the last counts, except that
// forgotten nodes add up. Type 4 is a client's IPv4 address if Valkey sends it, and 40
// bytes of secret if Redis 8 does. Only Valkey sets bit LightPubSub in its header. To take
// one for the other would spread the secret as an address.
func decodeExtension(e *model.Extensions, kind uint16, data []byte, sender model.Flags) error {
	switch kind {
	case extHostname:
		return extText(&e.Hostname, kind, data)
	case extNodename:
		return extText(&e.Nodename, kind, data)
	case extForgotten:
		if len(data) < model.IDLen+8 {
			return discard("extension %d with %d bytes of data", kind, len(data))
		}
		e.Forgotten = append(e.Forgotten, model.Forgotten{Node: model.NodeID(data), TTLSec: binary.BigEndian.Uint64(data[model.IDLen:])})
	case extShardID:
		if len(data) < model.IDLen {
			return discard("extension %d with %d bytes of data", kind, len(data))
		}
		// An id that nodes.conf could not hold is treated as absent.
		if id := model.NodeID(data); id.Valid() {
			e.ShardID = id
		}
	case extIPv4OrSecret:
		if !sender.Has(model.FlagLightPubSub) {
			if len(data) == model.IDLen {
				e.Secret = bytes.Clone(data)
			}
			return nil
		}
		var ip string
		if err := extText(&ip, kind, data); err != nil {
			return err
		}
		if a, err := netip.ParseAddr(ip); err == nil && a.Is4() {
			e.ClientIPv4 = ip
		}
	case extIPv6:
		return extText(&e.ClientIPv6, kind, data)
	case extClientPort, extClientTLSPort:
		if len(data) < 2 {
			return discard("extension %d with %d bytes of data", kind, len(data))
		}
		port := binary.BigEndian.Uint16(data)
		if kind == extClientPort {
			e.ClientPort = port
		} else {
			e.ClientTLSPort = port
		}
	case extZone:
		return extText(&e.Zone, kind, data)
	}
	return nil // an unknown type is skipped
}

func extText(to *string, kind uint16, data []byte) error {
	if len(data) == 0 || data[len(data)-1] != 0 {
		return discard("extension %d without final NUL", kind)
	}
	*to = string(data[:bytes.IndexByte(data, 0)])
	return nil
}

// ip reads an address of 46 bytes, ended by NUL. The last byte never belongs to it,
// whatever it is.
func (d *Decoder) ip(b []byte) string {
	b = b[:ipLen-1]
	if b[0] == 0 {
		return ""
	}
	head := [2]uint64{binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:])}
	places := d.ips.places(head[0] ^ head[1]*31)
	for i := range places {
		if p := &places[i]; p.head == head && (len(p.text) < len(head)*8 || p.is(b)) {
			return p.text
		}
	}
	d.ips.missed()
	text := b
	if i := bytes.IndexByte(b, 0); i >= 0 {
		text = b[:i]
	}
	places[1], places[0] = places[0], ipText{head, string(text)}
	return places[0].text
}

// An ipText is an address and the first bytes of its form on the wire. If the address is
// shorter than these they include its end, so no other bytes need comparing.
type ipText struct {
	head [2]uint64
	text string
}

// is reports whether the address in b, which may fill it, is this one.
func (t *ipText) is(b []byte) bool {
	n := len(t.text)
	return string(b[:n]) == t.text && (n == len(b) || b[n] == 0)
}

// slots reads a bitmap and returns nil if it is empty.
func (d *Decoder) slots(node model.NodeID, b []byte) *model.SlotSet {
	set := (*model.SlotSet)(b)
	places := d.sets.places(binary.LittleEndian.Uint64(node[:]))
	for i := range places {
		if places[i] != nil && *places[i] == *set {
			return places[i]
		}
	}
	if *set == noSlots {
		return nil
	}
	d.sets.missed()
	own := *set
	places[1], places[0] = places[0], &own
	return &own
}

// A memo remembers values by a hash, the last two for each. It grows while it misses often.
type memo[T any] struct {
	at            []([2]T)
	looks, misses int
}

const minMemo, maxMemo = 8, 4096

// places returns where the values for a hash are kept.
func (t *memo[T]) places(h uint64) *[2]T {
	if t.looks++; t.looks > 16*len(t.at) {
		if t.at == nil {
			t.at = make([][2]T, minMemo)
		} else if t.misses > t.looks/16 && len(t.at) < maxMemo {
			t.at = make([][2]T, 4*len(t.at))
		}
		t.looks, t.misses = 0, 0
	}
	h = (h ^ h>>32) * 0x9E3779B97F4A7C15 // short texts differ in few bits, some of them high ones
	return &t.at[h>>48&uint64(len(t.at)-1)]
}

func (t *memo[T]) missed() { t.misses++ }

var (
	zeros   [8]byte // the most padding that an extension needs
	noSlots model.SlotSet
)

func be16(dst []byte, v uint16) []byte { return binary.BigEndian.AppendUint16(dst, v) }
func be32(dst []byte, v uint32) []byte { return binary.BigEndian.AppendUint32(dst, v) }

func appendSlots(dst []byte, s *model.SlotSet) []byte {
	if s == nil {
		s = &noSlots
	}
	return append(dst, s[:]...)
}
