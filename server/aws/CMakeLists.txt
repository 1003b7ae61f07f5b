# The AWS-compatible endpoint's pure part: bytes in, structures out. libcbor: its streaming decoder, which allocates nothing; zlib: the CRC32 of the event
# stream's frames; libcrypto: signatures, sealed iterators and tokens.
file(GLOB AWS_SOURCES CONFIGURE_DEPENDS *.c)
add_library(sluice_aws STATIC ${AWS_SOURCES})
target_link_libraries(sluice_aws PUBLIC sluice_proto PRIVATE PkgConfig::CBOR PkgConfig::ZLIB PkgConfig::CRYPTO m)
