# Extracts the AES-GCM routines that gcm_vector.c calls from the static library of Intel's ipsec-mb.
# Sets IPSEC_MB_OBJECT and IPSEC_MB_INCLUDE. Leaves them unset if Sluice must use OpenSSL instead.
#
# The version is pinned, because the routines are not in the library's header. If the system lacks
# it, Debian 13's package is used (deploy/cmake/downloads.cmake).
option(SLUICE_IPSEC_MB "use the faster AES-GCM of ipsec-mb on x86-64 (may download it)"
    ${PROJECT_IS_TOP_LEVEL})
set(version 2.0.0)

set(output ${PROJECT_BINARY_DIR}/ipsec-mb)
file(REMOVE ${output}/version) # deploy/archive and deploy/sbom check for it
if(NOT SLUICE_IPSEC_MB OR NOT CMAKE_SYSTEM_PROCESSOR STREQUAL x86_64)
    return()
endif()

find_file(ipsec_mb_header intel-ipsec-mb.h NO_CACHE)
find_library(ipsec_mb_library libIPSec_MB.a NO_CACHE)
set(installed "")
if(ipsec_mb_header AND ipsec_mb_library)
    file(STRINGS ${ipsec_mb_header} installed REGEX "^#define IMB_VERSION_STR \"${version}\"")
endif()
if(NOT installed)
    sluice_unpack_packages(${output}/package error ipsec-mb)
    if(error)
        string(REPLACE "\n" "\n  " error "  ${error}")
        message(WARNING "ipsec-mb ${version} is missing, so this build encrypts with OpenSSL, "
            "which may be slower. To skip the download, use -DSLUICE_IPSEC_MB=OFF.\n${error}")
        return()
    endif()
    set(ipsec_mb_header ${output}/package/usr/include/intel-ipsec-mb.h)
    set(ipsec_mb_library ${output}/package/usr/lib/x86_64-linux-gnu/libIPSec_MB.a)
endif()

set(symbols "")
foreach(bits 128 256)
    list(APPEND symbols aes_keyexp_${bits}_enc_avx2)
    foreach(routine precomp_${bits} init_${bits} enc_${bits}_update dec_${bits}_update
        enc_${bits}_finalize dec_${bits}_finalize)
        list(APPEND symbols aes_gcm_${routine}_vaes_avx2 aes_gcm_${routine}_vaes_avx512)
    endforeach()
endforeach()
list(TRANSFORM symbols PREPEND --require-defined= OUTPUT_VARIABLE required)
list(TRANSFORM symbols PREPEND --keep-global-symbol= OUTPUT_VARIABLE global)

set(IPSEC_MB_INCLUDE ${output})
set(IPSEC_MB_OBJECT ${output}/ipsec_mb.o)
file(COPY ${ipsec_mb_header} DESTINATION ${output})
# The assembly supports control-flow protection, but lacks the note that declares it. Without that
# note, the whole program would lose the protection.
execute_process(COMMAND ${CMAKE_LINKER} -r -z ibt -z shstk ${required} -o ${output}/new.o
    ${ipsec_mb_library} COMMAND_ERROR_IS_FATAL ANY)
execute_process(COMMAND ${CMAKE_OBJCOPY} --strip-unneeded ${global} ${output}/new.o
    COMMAND_ERROR_IS_FATAL ANY)
file(COPY_FILE ${output}/new.o ${IPSEC_MB_OBJECT} ONLY_IF_DIFFERENT)
file(WRITE ${output}/version "${version}\n")
