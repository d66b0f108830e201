package pemfile

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/des"
	"slices"
)

// keyCipher is a block cipher with its mode of operation.
type keyCipher struct {
	keyBytes int
	newBlock func(key []byte) (cipher.Block, error)
	// mode decrypts data in place and returns it without padding. It returns nil if the IV or the data is malformed.
	mode func(block cipher.Block, iv, data []byte) []byte
}

// pbes2Ciphers has the ciphers by their object identifiers.
var pbes2Ciphers = map[string]keyCipher{
	"2.16.840.1.101.3.4.1.1":  {16, aes.NewCipher, decryptECB},
	"2.16.840.1.101.3.4.1.2":  {16, aes.NewCipher, decryptCBC},
	"2.16.840.1.101.3.4.1.3":  {16, aes.NewCipher, decryptOFB},
	"2.16.840.1.101.3.4.1.4":  {16, aes.NewCipher, decryptCFB},
	"2.16.840.1.101.3.4.1.21": {24, aes.NewCipher, decryptECB},
	"2.16.840.1.101.3.4.1.22": {24, aes.NewCipher, decryptCBC},
	"2.16.840.1.101.3.4.1.23": {24, aes.NewCipher, decryptOFB},
	"2.16.840.1.101.3.4.1.24": {24, aes.NewCipher, decryptCFB},
	"2.16.840.1.101.3.4.1.41": {32, aes.NewCipher, decryptECB},
	"2.16.840.1.101.3.4.1.42": {32, aes.NewCipher, decryptCBC},
	"2.16.840.1.101.3.4.1.43": {32, aes.NewCipher, decryptOFB},
	"2.16.840.1.101.3.4.1.44": {32, aes.NewCipher, decryptCFB},
	"1.2.840.113549.3.7":      {24, newTripleDES, decryptCBC},
	"1.3.14.3.2.17":           {16, newTripleDES, decryptECB},
}

func (c keyCipher) decrypt(key, iv, data []byte) ([]byte, error) {
	block, err := c.newBlock(key)
	if err != nil {
		return nil, err
	}
	plain := c.mode(block, iv, bytes.Clone(data))
	if plain == nil {
		return nil, errKeyPassword
	}
	return plain, nil
}

// newTripleDES takes three DES keys, or two, of which the first is also the third.
func newTripleDES(key []byte) (cipher.Block, error) {
	return des.NewTripleDESCipher(slices.Concat(key, key)[:24])
}

func decryptCBC(block cipher.Block, iv, data []byte) []byte {
	size := block.BlockSize()
	if len(iv) != size || len(data)%size != 0 {
		return nil
	}
	cipher.NewCBCDecrypter(block, iv).CryptBlocks(data, data)
	return unpad(data, size)
}

func decryptECB(block cipher.Block, _, data []byte) []byte {
	size := block.BlockSize()
	if len(data)%size != 0 {
		return nil
	}
	for b := range slices.Chunk(data, size) {
		block.Decrypt(b, b)
	}
	return unpad(data, size)
}

func decryptOFB(block cipher.Block, iv, data []byte) []byte {
	if len(iv) != block.BlockSize() {
		return nil
	}
	//lint:ignore SA1019 the file chooses the mode
	cipher.NewOFB(block, iv).XORKeyStream(data, data)
	return data
}

func decryptCFB(block cipher.Block, iv, data []byte) []byte {
	if len(iv) != block.BlockSize() {
		return nil
	}
	//lint:ignore SA1019 the file chooses the mode
	cipher.NewCFBDecrypter(block, iv).XORKeyStream(data, data)
	return data
}

// unpad removes the padding, in which each byte is the number of padding bytes. It returns nil if the padding is wrong.
func unpad(data []byte, blockSize int) []byte {
	if len(data) == 0 {
		return nil
	}
	n := int(data[len(data)-1])
	plain, ok := bytes.CutSuffix(data, bytes.Repeat([]byte{byte(n)}, n))
	if !ok || n < 1 || n > blockSize {
		return nil
	}
	return plain
}
